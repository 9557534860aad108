system: journal
about: "the store of journal.py: one server with a journal file"
port: 8080
settings:
  fsync: {default: stop, one-of: [stop, retry, never], help: "what the server does about fsync and its errors"}
  directory: {default: data, one-of: [data, .], help: "where the journal is, relative to the node's directory"}
server:
  start: [python3, journal.py, "{addr}", "{data}", "{dir}/{set.directory}", "{set.fsync}"]
  ready: {get: /status}
  status: {get: /status, is-leader: {json.role: leader}}
operations:
  append: {post: "/lists/{key}", body: {value: "{value|json}"}}
  list: {get: "/lists/{key}", value: json}
