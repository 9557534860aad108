system: lossy
about: a library that may lose its last half second
defaults: {rate: 200, clients: 5, prefill: 0B, min_ops: 10}
settings:
  bug: {default: none, one-of: [none, skips-damage, late-sync, splits-batch, hides-tail, splits-index], help: the planted bug}
  bound: {default: 500ms, help: the declared bound}
library:
  program: [python3, -S, lossy.py, "{data}", "{set.bug}"]
  operations: [read, write, append, list, txn]
durability:
  may-lose: {at: [kill, power-loss], time: "{set.bound}"}
  sync: {client: [sync]}
integrity: {client: [check], ok: {json: ok}}
