# etcd with writes that are slow to apply: each is a transaction whose condition looks at every key, and always holds.
system: etcd-guarded
about: etcd, written to by transactions with a condition over all keys
port: 2379

server:
  version: [etcd, --version]
  start:
    - etcd
    - --name={node}
    - --data-dir={data}
    - --listen-client-urls=http://{addr:2379}
    - --advertise-client-urls=http://{addr:2379}
    - --listen-peer-urls=http://{addr:2380}
    - --initial-advertise-peer-urls=http://{addr:2380}
    - --initial-cluster={members}
    - --logger=zap
    - --log-level=warn
  lists:
    members: {each: "{peer}=http://{peer:2380}"}
  ready: {get: /health, ok: {json.health: "true"}}
  status:
    post: /v3/maintenance/status
    body: {}
    is-leader: {json.header.member_id: "{json.leader}"}
    reports: {id: json.header.member_id, leader: json.leader, term: json.raftTerm, commit: json.raftIndex, applied: json.raftAppliedIndex}

operations:
  # Used by the prefill, whose keys the condition has to scan.
  write: {post: /v3/kv/put, body: {key: "{key|base64}", value: "{value|base64}"}}
  read: {post: /v3/kv/range, body: {key: "{key|base64}"}, value: json.kvs.0.value|unbase64}
  append:
    let: {element: "{key}/{value}"}
    post: /v3/kv/txn
    body:
      compare: [{key: "AA==", range_end: "AA==", target: VERSION, result: GREATER, version: "-1"}]
      success: [{requestPut: {key: "{element|base64}", value: "{value|base64}"}}]
    ok: {status: 200, json.succeeded: true}
  list:
    let: {first: "{key}/", end: "{key}0"}
    post: /v3/kv/range
    body: {key: "{first|base64}", range_end: "{end|base64}", sort_target: CREATE, sort_order: ASCEND}
    value: json.kvs.*.value|unbase64

local-reads:
  list:
    let: {first: "{key}/", end: "{key}0"}
    post: /v3/kv/range
    body: {key: "{first|base64}", range_end: "{end|base64}", sort_target: CREATE, sort_order: ASCEND, serializable: true}
    value: json.kvs.*.value|unbase64
