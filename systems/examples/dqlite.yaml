# dqlite's demo server, unmodified. On Debian: apt-get install go-dqlite
system: dqlite
about: dqlite's demo, a key-value server on Raft and SQLite
port: 8001

# Concurrent writes get "database is locked", so keep the load light. Elections take seconds, so lengthen the faults.
defaults: {nodes: 3, rate: 100, clients: 5, fault_time_scale: 4, min_ops: 200}

server:
  start: [dqlite-demo, "--api={addr:8001}", "--db={addr:9001}", "--dir={data}", "--join={join}", --verbose]
  # The first server founds the cluster, and the others join it.
  first-or-others:
    join: {first: "", others: "{first:9001}"}
  startup-timeout: 30s
  # There is no `status`: the HTTP API does not name the leader.

# Every response has status 200 and ends with a newline, so only its text tells success from an error.
operations:
  read:
    get: /{key}
    ok: {text: ["value=*", "Error: sql: no rows in result set\n"]}
    value: field.value|json
  write:
    put: /{key}
    body: value={value}      # the prefix tells a stored value from an error message
    ok: {text: "done\n"}     # no `fail`: a write may commit after an error
