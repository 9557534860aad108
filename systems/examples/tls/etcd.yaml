# etcd as it is deployed: over gRPC, with certificates for clients and peers. The field numbers are those of etcd's rpc.proto.
system: etcd-tls
written-for: "3.4"
package: etcd-server
port: 2379
tls: {}

settings:
  snapshot.count: {default: 1000, from: 100, to: 1000000, means: interval-entries, help: log entries between two snapshots}
  serializable: {default: false, one-of: [false, true], help: "reads are served from each server's own state, which may be stale"}

server:
  version: [etcd, --version]
  start:
    - etcd
    - --name={node}
    - --data-dir={data}
    - --listen-client-urls=https://{addr:2379}
    - --advertise-client-urls=https://{addr:2379}
    - --listen-peer-urls=https://{addr:2380}
    - --initial-advertise-peer-urls=https://{addr:2380}
    - --initial-cluster={members}
    - --client-cert-auth
    - --trusted-ca-file={tls.authority}
    - --cert-file={tls.certificate}
    - --key-file={tls.key}
    - --peer-client-cert-auth
    - --peer-trusted-ca-file={tls.authority}
    - --peer-cert-file={tls.certificate}
    - --peer-key-file={tls.key}
    - --snapshot-count={set.snapshot.count}
    - --heartbeat-interval=50
    - --election-timeout=500
    - --logger=zap
    - --log-level=warn
  lists:
    members: {each: "{peer}=https://{peer:2380}"}
  ready: {get: /health, ok: {json.health: "true"}}
  status:
    - grpc: {method: /etcdserverpb.Maintenance/Status}
      is-leader: {message.1.2: "{message.4}"}
      reports: {id: message.1.2, leader: message.4, commit: message.5, last-index: message.5, term: message.6, applied: message.7}
    - get: /metrics
      reports: {snapshots-installed: metric.etcd_network_snapshot_receive_success|or-zero}
  retained-entries: [5000, "{set.snapshot.count}"]

operations:
  read:
    grpc: {method: /etcdserverpb.KV/Range, fields: {1: "{key}", 7: "{set.serializable|json}"}}
    value: message.2.5
  write:
    grpc: {method: /etcdserverpb.KV/Put, fields: {1: "{key}", 2: "{value}"}}
  cas:
    # Compares the value (target 3), and then puts the new one.
    grpc: {method: /etcdserverpb.KV/Txn, fields: {1: {2: 3, 3: "{key}", 7: "{from}"}, 2: {2: {1: "{key}", 2: "{to}"}}}}
    ok: {status: 0, message.2: 1}
    fail: {status: 0}
  append:
    grpc: {method: /etcdserverpb.KV/Put, fields: {1: "{key}/{value}", 2: "{value}"}}
  list:
    # The keys of a range, ascending (1) by their creation (2).
    grpc: {method: /etcdserverpb.KV/Range, fields: {1: "{key}/", 2: "{key}0", 5: 1, 6: 2}}
    value: message.2.*.5

local-reads:
  read:
    grpc: {method: /etcdserverpb.KV/Range, fields: {1: "{key}", 7: true}}
    value: message.2.5

fail: {error: [INVALID_ARGUMENT, RESOURCE_EXHAUSTED]}
