system: mirrors
port: 8080
defaults: {nodes: 3, rate: 50, clients: 3, prefill: 0B, min_ops: 5, workloads: [ledger]}
settings:
  state: {default: same, one-of: [same, busy, hangs-once, different, poisoned, missing, changing, on-one, on-two], help: "what the servers report as their state, or how they misbehave"}
  replicas: {default: all, one-of: [all, 2], help: servers that should hold the state}
server:
  start: [python3, -S, mirrors.py, "{addr}", "{shared}", "{number}", "{set.state}"]
  status: [{get: /state}]
  startup-timeout: 5s
limits: {shutdown: 30s}
wipe: {}
cluster: {replicas: "{set.replicas}"}
operations:
  append: {post: "/lists/{key}/{value|json}"}
  list: {get: "/lists/{key}", value: json}
traffic:
  renamed: {when: {state: on-two}, requests: {get: /former-name}}
  harmless: {when: {state: poisoned}, requests: {get: /touch/harmless}}
  poison: {when: {state: poisoned}, requests: {get: /touch/poison}}
digest:
  state: {get: /state, value: json.state}
