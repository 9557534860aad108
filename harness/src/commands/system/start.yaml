# How to run your store and how to speak to it. Try it before any run:
#   shakedown system try mystore.yaml
# then:
#   shakedown test --system mystore.yaml
# Names in braces stand for something else: {node} is n1, {addr} the node's address, {data} its data folder. A brace
# itself is written twice. All fields are described in docs/your-store.md.

system: mystore
about: what it is, in a few words

# If it comes as a container image: a name to pull, or an archive of `docker save`. `start` then follows its entry point.
# image: ./mystore.tar

# Where servers listen for clients.
port: 8080

# What `--set NAME=VALUE` changes; {set.NAME} is its value. Remove this if there is nothing to choose.
settings:
  sync: {default: always, one-of: [always, never], help: when what is written is synced}

server:
  # The program and its arguments: one server on each node. A path begins at this file's folder.
  start:
    - ./mystore
    - --listen={addr}:{port}
    - --data={data}
    - --peers={peers}
    - --sync={set.sync}
  # {peers}: a text for each server, joined by commas. {peer:8081} is where port 8081 of that server is reached.
  lists:
    peers: {each: "{peer}={peer:8081}"}
  # Asked of each server until it answers with a status from 200 to 299.
  ready: {get: /health}
  # What a server says of itself. Without it, faults can't be aimed at the leader.
  status:
    get: /status
    is-leader: {json.role: leader}
    reports: {term: json.term, leader: json.leader}

# One request for each operation that your store has; workloads that need others are refused by name.
# An answer that matches neither `ok` nor `fail` leaves it unknown whether the operation happened. Only say `fail` where
# it certainly did not, and never will.
operations:
  read:
    get: /kv/{key}
    ok: {status: [200, 404]}
    value: json.value                 # not there: the key holds nothing
  write:
    put: /kv/{key}
    body: {value: "{value|json}"}     # a number; without |json it is sent as a text
  cas:
    post: /kv/{key}/cas
    body: {from: "{from|json}", to: "{to|json}"}
    fail: {status: 409}               # it held another value

# For all operations.
fail:
  - {status: 400}

# The faults `members`, `wipe` and `join` need the section `members` or `wipe` (docs/membership.md), and `lose-everything` needs
# `backup` (docs/backups.md).
