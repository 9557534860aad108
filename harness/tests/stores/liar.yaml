system: liar
about: "the store of liar.py: every read returns a value that nobody has written"
port: 8080
defaults: {workloads: ["register:cas=0"], rate: 40, clients: 3, prefill: 0B, min_ops: 2, probe_every: 200ms, status_every: 200ms, quiet_period: 0s}
server:
  start: [python3, -S, liar.py, "{addr}", "{first.addr}"]
  status: {get: /status, is-leader: {json.leads: true}}
operations:
  read: {get: "/{key}", value: json.value}
  write: {put: "/{key}", body: {value: "{value|json}"}}
