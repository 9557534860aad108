# Build it first: rustc --edition 2024 threads.rs
system: threads
about: "the store of threads.rs: one server with a race between its threads. It never syncs, so explore it without power losses"
port: 8080
defaults: {nodes: 1, rate: 200, min_ops: 100}
settings:
  mistake:
    default: none
    help: "which race the server has; threads.rs explains them"
    one-of: [none, index-apart, compare-apart, logged-late, cache-filled-late, replaced-in-two-steps]
server:
  start: [./threads, "{addr}", "{data}", "{set.mistake}"]
  ready: {get: /status}
operations:
  read: {get: "/read/{key}", value: json.value}
  write: {get: "/write/{key}/{value|json}"}
  cas: {get: "/cas/{key}/{from|json}/{to|json}", fail: {status: 409}}
  append: {get: "/append/{key}/{value|json}"}
  list: {get: "/list/{key}", value: json.value}
