system: rewrite
about: "the store of rewrite.py: one server that replaces its file at every write"
port: 8080
settings:
  mistake: {default: none, one-of: [none, unlink-first, ignore-errors, no-directory-sync], help: "what the server does wrong when it replaces the file"}
server:
  start: [python3, rewrite.py, "{addr}", "{data}", "{set.mistake}"]
  ready: {get: /status}
  status: {get: /status, is-leader: {json.role: leader}}
operations:
  append: {post: "/lists/{key}", body: {value: "{value|json}"}}
  list: {get: "/lists/{key}", value: json}
