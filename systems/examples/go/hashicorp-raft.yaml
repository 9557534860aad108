# HashiCorp's Raft library, with hashicorp-raft/main.go around it. ../README.md says how to build that.
system: hashicorp-raft
about: a Raft library in Go, with its log in bbolt
written-for: "1.7"
port: 8080

defaults: {nodes: 3, rate: 200}

settings:
  snapshot.entries: {default: 100, from: 2, to: 1000000, means: interval-entries, help: "entries between two snapshots, and kept after one"}
  in-flight: {default: 2, from: 1, to: 128, help: "MaxRPCsInFlight of the transport; 1 turns pipelining off"}

server:
  paths: ["{here}/bin"]
  version: [hashicorp-raft, --version]
  addresses: shared
  start: [hashicorp-raft, "{node}", "{addr}", "{data}", "{peers}", "{set.snapshot.entries}", "{set.in-flight}", "{state}"]
  lists:
    peers: {each: "{peer}={peer:9000}"}
  ready: {post: /ready}
  status:
    post: /status
    is-leader: {json.leads: true}
    reports:
      term: json.term
      commit: json.commit
      first-index: json.first
      last-index: json.last
      snapshots-installed: json.received
  transfer: {post: "/transfer/{target}", fail: {status: 409}}

members:
  list: {post: /members, value: json}
  remove: {post: "/remove/{target}"}
  promote: {post: "/add-voter/{target}"}

maintenance:
  snapshot: {target: any, servers: target, requests: {post: /snapshot}}
  demote:
    target: follower
    requests: {post: "/demote/{target}"}
    undo: {post: "/add-voter/{target}"}

digest:
  state: {post: /own-digest, value: json}
  members: {post: /members, value: json}
limits: {value-size: 256KiB, shutdown: 15s, failover: 20s}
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
