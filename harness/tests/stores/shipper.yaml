system: shipper
about: "the store of shipper.py, whose status has no index and no counter"
port: 8080
defaults: {nodes: 3, rate: 40, clients: 3, min_ops: 10, prefill: 0B, probe_every: 100ms, status_every: 200ms, quiet_period: 0s}
settings:
  retained: {default: 100, from: 1, help: entries that a follower may be behind before it gets a snapshot}
  flaw: {default: none, one-of: [none, torn, half-the-lines, half-the-bytes], help: what is wrong with each backup}
server:
  start: [python3, -S, shipper.py, serve, "{node}", "{addr}", "{first.addr}", "{data}", "{nodes}", "{set.retained}"]
  lists:
    nodes: {each: "{peer}"}
  status: {post: /, body: [status], is-leader: {json.leads: true}}
  slow-response-threshold: 1s
operations:
  read: {post: /, body: [read, "{key}"], value: json.value}
  write: {post: /, body: [write, "{key}", "{value}"]}
  append: {post: /, body: [append, "{key}", "{value}"]}
  list: {post: /, body: [read, "{key}"], value: json.value}
own:
  read: {post: /, body: [own, "{key}"], value: json.value}
  list: {post: /, body: [own, "{key}"], value: json.value}
members:
  list: {post: /, body: [members], value: json.members}
  remove: {post: /, body: [remove, "{target}"]}
  add: {post: /, body: [add, "{target}"]}
  keeps-data: true
backup:
  full: {command: [python3, -S, shipper.py, backup, "{addr}", "{backup}", "{backup.number}", "{set.flaw}"]}
  incremental: {command: [python3, -S, shipper.py, backup, "{addr}", "{backup}", "{backup.number}", "{set.flaw}", "{base}"]}
  restore: {command: [sh, -c, 'cat "$0"/*.log > "$1/log"', "{backup}", "{data}"]}
