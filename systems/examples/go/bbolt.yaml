system: bbolt
about: an embedded B-tree in Go
defaults: {rate: 200, clients: 5, prefill: 64KiB, min_ops: 100}
library:
  program: [./bin/bbolt, "{data}/db"]
  operations: [read, write, append, list]
integrity: {client: [check], ok: {json: "<nil>"}}
