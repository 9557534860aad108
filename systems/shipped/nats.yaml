system: nats
about: NATS with JetStream, whose key-value buckets are streams on Raft
written-for: "2.9"
package: nats-server python3
port: 4222

settings:
  reads: {default: leader, one-of: [leader, any], help: "which servers serve reads from their own state; any server may be stale, and a leader may be for the 10 s until it notices a partition"}
  lists: {default: value, one-of: [value, messages], draw: [value, messages], help: "a list is one value that is replaced, or a message for each element, which the leader reads"}
  sync: {default: late, one-of: [late, often, always], draw: [always, always, often], draw-since: "2.10", help: "always: before a write is acknowledged (NATS 2.10 and newer); often: every second; late: every 2 minutes"}
  replicas: {default: all, one-of: [all, 1, 2, 3], draw: [1, 2], help: "servers that hold the stream; all: each server, up to five"}
  retention: {default: limits, one-of: [limits, interest], draw: [interest], help: "interest: a message is kept until every consumer has acknowledged it, which one consumer never does"}
  compression: {default: none, one-of: [none, s2], draw: [none, s2], help: how full blocks of messages are compressed (NATS 2.10 and newer)}
  push-consumer: {default: false, one-of: [false, true], draw: [true], help: adds a slow task for a push consumer with flow control}
  encryption: {default: none, one-of: [none, chacha, aes], draw: [none, chacha, aes], help: how the files are encrypted}
  max-file.bytes: {default: 1000000000, from: 67108864, means: capacity-bytes, help: "max_file: size of the streams at which a server refuses writes"}
  catch-up.bytes: {default: 64MB, draw: [64KB], help: "max_outstanding_catchup: how much a server sends to lagging replicas before it waits for them"}
  duplicates.ms: {default: 120000, from: 100, to: 3600000, draw: [500], help: how long the stream remembers the id of a message}
  metadata-snapshots: {default: rare, one-of: [rare, frequent], draw: [frequent], draw-since: "2.14", help: "frequent: the log of the metadata is compacted from two entries on"}

server:
  version: [nats-server, --version]
  files:
    nats.conf: |
      include "name.conf"
      listen: "{addr:4222}"
      http: "{addr:8222}"
      jetstream {{
        store_dir: "{data}", max_mem: 64M, max_file: {set.max-file.bytes}, max_outstanding_catchup: {set.catch-up.bytes}
        include "sync-{set.sync}.conf", include "{set.encryption}.conf", include "{set.metadata-snapshots}.conf"
      }}
      {clustering}
      server_tags: [{tags}]
      # Only the system account may remove a server. Other clients still need no login.
      accounts {{ $SYS {{ users: [{{ user: admin, password: admin }}] }} }}
    cluster.conf: |
      cluster {{
        name: main, listen: "{addr:6222}", no_advertise: true, routes: [{routes}]
        # This form of a direct get stays on its server, which makes it a local read.
        permissions {{ import {{ deny: "$JS.API.DIRECT.GET.KV_b" }}, export {{ deny: "$JS.API.DIRECT.GET.KV_b" }} }}
      }}
    name.conf: "server_name: {node}"
    sync-late.conf: "# The server's own interval."
    sync-always.conf: "sync_interval: always"
    sync-often.conf: 'sync_interval: "1s"'
    rare.conf: "# The server's own thresholds."
    frequent.conf: "meta_compact: 2"
    none.conf: "# No encryption."
    chacha.conf: "key: not-a-secret"
    aes.conf: "key: not-a-secret, cipher: aes"
  lists:
    routes: {of: others, each: "nats://{peer:6222}"}
    # A single server runs without a cluster. Including the file twice does no harm.
    clustering: {of: others, each: 'include "cluster.conf"', join: "\n"}
    # A stream is moved off n1 by requiring the tag `not-n1`.
    tags: {of: others, each: '"not-{peer}"'}
  addresses: per-peer
  start: [nats-server, -c, "{dir}/nats.conf"]
  bootstrap: {client: [form, "{count}"]}
  ready:
    port: 8222
    get: /varz
    ok: {status: 200, json.jetstream.stats.accounts: "*"}
    fail: {json.cluster.name: "*", json.jetstream.meta.leader: null}
  status:
    - port: 8222
      get: /jsz?accounts=true&streams=true
      # A full disk disables JetStream until the server is restarted, which happens only if its status fails.
      ok: {status: 200, json.disabled: null}
      is-leader: {json.account_details.0.stream_detail.0.cluster.leader: ["{node}", "{node}-*"]}
      reports: {leader: json.account_details.0.stream_detail.0.cluster.leader}
    - {port: 8222, get: /varz, reports: {id: json.server_name}}
    # After a write error, a replica deliberately stops until its server is restarted. It is also unhealthy while it catches up.
    - {port: 8222, get: /healthz, ok: {status: "*"}, fail: {json.error: "*write error*"}}

snapshots:
  # The leader sends the messages that a snapshot names, and the follower logs nothing.
  sent: ["KV_b' complete"]
  # A stream's Raft log is compacted at this size.
  retains: 8MiB

members:
  list: {port: 8222, get: "/jsz?accounts=true&streams=true", value: json.account_details.0.stream_detail.0.cluster}
  remove: {client: [remove-server, "{target.id}"]}
  promote: {client: [scale-stream, "{count}"]}

wipe:
  replace: true
  # The name of a removed server is refused for five minutes.
  prepare: {command: [sh, -c, 'echo "server_name: $0-$(date +%s%N)" > "$1"', "{node}", "{dir}/name.conf"]}

# The client program reads and writes the files, so the nodes must be on this machine.
backup:
  full: {client: [back-up, "{backup}"]}
  load: {client: [restore, "{backup}"]}

maintenance:
  # Writes dirty data back now, which the kernel does by itself only after half a minute.
  # The server may delete a file that has just been listed, so a failure is tried again.
  writeback: {servers: each, command: [sh, -c, 'flush() {{ find "$0" -type f -exec sync {{}} +; }}; flush || flush || flush', "{data}"]}
  step-down:
    draw: {group: [stream, metadata]}
    requests: {client: [step-down, "{group}"]}
    may: [failover]
  # A subscriber of each server receives a batch of large messages, and the consumer changes its leader after each batch.
  step-down-consumer:
    when: {push-consumer: true, replicas: [all, 2, 3]}
    servers: each
    draw: {messages: [1, 10, 20]}
    requests: {client: [step-down-consumer, "{messages}"]}
    settled: {client: [check-push]}
    within: 30s
  move:
    when: {replicas: [1, 2]}
    target: leader
    requests: {client: [move-stream, "not-{target}"]}
    settled: {client: [check-stream, "{target}"]}
  scale:
    when: {replicas: [1, 2, 3]}
    draw: {replicas: [1, 2, 3]}
    requests: {client: [set-replicas, "{replicas}"]}
    settled: {client: [check-stream]}
    rescales: true

# Its subjects begin with `$KV.b.t.`, and the names of its consumers with `traffic-`.
traffic:
  publish:
    draw: {subject: {from: 1, to: 20}, id: {from: 1, to: 200}}
    requests: {client: [publish-once, "{subject}", "{id}"]}
  publish-large:
    # Each replaces an earlier one, so blocks of 4 MiB fill up and are compacted.
    draw: {subject: {from: 1, to: 3}}
    requests: {client: [publish-large, "{subject}"]}
  purge:
    draw: {subject: {from: 1, to: 20}}
    requests: {client: [purge, "{subject}"]}
  delete-message:
    draw: {subject: {from: 1, to: 20}, how: [erase, unlink]}
    requests: {client: [delete-message, "{subject}", "{how}"]}
  create-again:
    # Applications create their stream at every start.
    requests: {client: [create-again]}
  inspect:
    requests: {client: [inspect]}
  consume:
    # Some of these updates are rejected.
    draw: {name: [a, b], ack: [explicit, all], max-deliver: [-1, 2], reply: [+ACK, -NAK, +TERM, +WPI]}
    requests: {client: [consume, "{name}", "{ack}", "{max-deliver}", "{reply}"]}
  delete-consumer:
    draw: {name: [a, b]}
    requests: {client: [delete-consumer, "{name}"]}

digest:
  messages: {port: 8222, get: "/jsz?accounts=true&streams=true", value: json.account_details.0.stream_detail.0.state.messages}
  bytes: {port: 8222, get: "/jsz?accounts=true&streams=true", value: json.account_details.0.stream_detail.0.state.bytes}
  last-sequence: {port: 8222, get: "/jsz?accounts=true&streams=true", value: json.account_details.0.stream_detail.0.state.last_seq}
  first-sequence: {port: 8222, get: "/jsz?accounts=true&streams=true", value: json.account_details.0.stream_detail.0.state.first_seq}
  subjects: {port: 8222, get: "/jsz?accounts=true&streams=true", value: json.account_details.0.stream_detail.0.state.num_subjects}
  consumers: {client: [consumer-names], value: json}

# A message may have 1 MiB with its headers, but a read of the leader returns it in Base64.
limits: {value-size: 512KiB, shutdown: 30s, failover: 45s}
cluster:
  replicas: "{set.replicas}"
  single-server: true
  failure-detection: {timeout: 4s, about: "the election timeout, which cannot be configured; each follower lengthens it at random, up to 9 s"}

tuning:
  pipeline: {nats: "$KV.b.{key}"}

trade-offs:
  stale-leader:
    about: A leader serves reads from its own store, and steps down only 10 s after it has lost its quorum
    source: https://docs.nats.io/nats-concepts/jetstream
    anomaly: stale-read
    during: [partition, pause, hold, slow-link]
    afterwards: 2s
    needs-leader: true

durability:
  may-lose:
    # A server that has lost messages may form a new majority with one that never had them.
    - when: {sync: late}
      at: [power-loss]
      servers: leader
      again: true
      time: 2m
      source: https://docs.nats.io/nats-concepts/jetstream
    # A slow or held disk delays the sync beyond its interval.
    - {when: {sync: often}, at: [power-loss], servers: leader, again: true, time: 2m, source: "https://docs.nats.io/nats-concepts/jetstream"}

client:
  program: [python3, -S, nats.py, "{set.reads}", "{set.lists}", "{set.replicas}", "{set.retention}", "{set.compression}", "{set.duplicates.ms}"]
  operations: [read, write, cas, delete, append, list, publish, watch]
  local-reads: [read, list]
