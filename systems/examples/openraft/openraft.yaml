# openraft, with src/main.rs around it. ../README.md says how to build that.
system: openraft
about: an asynchronous Raft library in Rust
port: 8080

defaults: {nodes: 3, rate: 300}

settings:
  snapshot.entries: {default: 100, from: 2, to: 1000000, means: interval-entries, help: entries between two snapshots}
  election.ms: {default: 300, from: 12, to: 10000, draw: [30], help: "minimum election timeout, which is six heartbeats"}
  pre-vote: {default: false, one-of: [false, true], draw: [true], help: "enable_pre_vote: a server asks whether it could win before it campaigns"}

server:
  paths: ["{here}/target/release"]
  addresses: shared
  start: [openraft-store, "{number}", "{addr}", "{data}", "{peers}", "{set.snapshot.entries}", "{set.election.ms}", "{set.pre-vote}"]
  lists:
    peers: {each: "{peer:9000}"}
  ready: {post: /status, ok: {json.knows_leader: true}}
  status:
    post: /status
    is-leader: {json.leads: true}
    # The term is left out, because openraft by default allows several leaders in one.
    reports: {id: json.id, first-index: json.first, last-index: json.last, applied: json.applied, snapshots-installed: json.received}
  transfer: {post: "/transfer/{target.id}"}

maintenance:
  snapshot: {target: any, servers: target, requests: {post: /snapshot}}

digest:
  state: {post: /own-digest, value: json}
  # An idle server has written every snapshot that its policy demands, so this is false on all of them.
  snapshot-due: {post: /snapshot-due, value: json}
limits: {value-size: 256KiB}
cluster: {quorum: majority, single-server: true}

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
