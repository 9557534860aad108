system: kv
about: "the store of kv.py: one server keeps the data, the others ask it"
port: 8080
settings:
  reads: {default: --fresh, one-of: [--fresh, --stale], help: "--stale: servers answer from what they saw last"}
server:
  start: [./kv.py, "{addr}:8080", "{data}", "{first.addr}:8080", "{set.reads}"]
  ready: {get: /status}
  status: {get: /status, is-leader: {json.role: leader}}
operations:
  read: {get: "/kv/{key}", value: json.value}
  write: {put: "/kv/{key}", body: {value: "{value|json}"}}
  cas: {post: "/kv/{key}", body: {from: "{from|json}", to: "{to|json}"}, fail: {status: 409}}
