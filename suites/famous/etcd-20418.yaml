# etcd #20418: a follower repeats a read under the same id, and its late acknowledgement confirms a newer read of a deposed leader.
name: etcd-20418
system: etcd
settings: {heartbeat.ms: 200, election.ms: 1200}
nodes: 3
workloads: ["register:threads-per-key=9:cas=0"]
prefill: 0B
rate: 100
clients: 9
time: 7s
deadline: 1s
quiet_period: 1s
min_ops: 3
probe_every: 10s
status_every: 500ms
load:
  - {servers: hit, during: 1, rate: 20, read_percent: 100}
  - {servers: hit, during: 4, rate: 5, read_percent: 0}
  - {servers: hit, during: 5, rate: 10, read_percent: 100}
  - {servers: all, rate: 0}
schedule:
  # n2 sends a read request to the leader, gets no response for 500 ms, and retries.
  - {kind: hold, variant: incoming, target: n2, peers: n1, led_by: n1, start_ms: 1000, duration_ms: 700}
  # The retry is held, followed by n2's acknowledgement of the first request.
  - {kind: hold, variant: outgoing, target: n2, peers: n1, start_ms: 1200, duration_ms: 3600}
  # The others elect a leader, and n3 writes.
  - {kind: pause, target: n1, start_ms: 1750, duration_ms: 2750}
  - {kind: hold, variant: both-ways, target: n3, peers: n1, start_ms: 1800, duration_ms: 4200}
  # n1 resumes, receives a read request, and then receives the held packets from n2.
  - {kind: hold, variant: outgoing, target: n1, peers: n2, start_ms: 4300, duration_ms: 1700}
