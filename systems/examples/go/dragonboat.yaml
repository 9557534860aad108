# Dragonboat, with dragonboat/main.go around it. ../README.md says how to build that.
system: dragonboat
about: a multi-group Raft library in Go, with its log in Pebble
written-for: "3.3"
port: 8080

defaults: {nodes: 3, rate: 200}

settings:
  snapshot.entries: {default: 100, from: 2, to: 1000000, means: interval-entries, help: "entries between two snapshots, and kept after one"}

server:
  paths: ["{here}/bin"]
  version: [dragonboat, --version]
  addresses: shared
  start: [dragonboat, "{number}", "{addr}", "{data}", "{peers}", "{set.snapshot.entries}"]
  lists:
    peers: {each: "{peer:9000}"}
  ready: {post: /read/ready}
  status:
    post: /status
    is-leader: {json.leads: true}
    reports: {id: json.id, snapshots-installed: json.received}
  transfer: {post: "/transfer/{target.id}"}

digest:
  state: {post: /own-digest, value: json}
limits: {value-size: 256KiB, failover: 20s}
cluster: {quorum: majority}

operations:
  read: {post: "/read/{key|url}", value: json}
  write: {post: "/write/{key|url}", body: "{value}"}
  cas: {post: "/cas/{key|url}/{from|url}", body: "{to}"}
  delete: {post: "/delete/{key|url}"}
  append: {post: "/append/{key|url}", body: "{value}"}
  list: {post: "/list/{key|url}", value: json}
local-reads:
  read: {post: "/own-read/{key|url}", value: json}
  list: {post: "/own-list/{key|url}", value: json}
fail: {status: 409}
