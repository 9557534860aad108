  # Sent to each server until it responds with a status from 200 to 299.
  ready: {get: /health}
  # The server's status. Without it, faults cannot target the leader.
  status:
    get: /status
    is-leader: {json.role: leader}
    reports: {term: json.term, leader: json.leader}

# One request for each operation that your store supports. Workloads that need other operations are rejected. A response that
# matches neither `ok` nor `fail` has an unknown outcome. Use `fail` only if the operation did not take effect and never
# will.
operations:
  read:
    get: /kv/{key}
    ok: {status: [200, 404]}
    value: json.value                 # for a plain body: text|absent=404
  write:
    put: /kv/{key}
    body: {value: "{value}"}          # a string; {value|json} sends a number, but rules out the prefill
  cas:
    post: /kv/{key}/cas
    body: {from: "{from}", to: "{to}"}
    fail: {status: 409}               # it held another value
  # These two matter most, because a list shows every lost write.
  append:
    post: /lists/{key}
    body: {value: "{value}"}
  list:
    get: /lists/{key}
    ok: {status: [200, 404]}
    value: json.values

# Reads of one server's own state, which show a damaged replica before its leader repairs it.
local-reads:
  read: {get: "/kv/{key}?local", ok: {status: [200, 404]}, value: json.value}
  list: {get: "/lists/{key}?local", ok: {status: [200, 404]}, value: json.values}

# For all operations.
fail:
  - {status: 400}
