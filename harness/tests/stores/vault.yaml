# Every secret contains the mark zq7. So does this comment's URL: http://me:zq7-comment-0@example.invalid/
system: vault
port: 8080
defaults: {nodes: 1, workloads: [ledger], rate: 40, clients: 2, prefill: 0B, min_ops: 5, probe_every: 200ms, time: 3s, quiet_period: 300ms}
settings:
  digest: {default: none, help: the SHA-256 of all secrets}
  password: {default: "", help: named like a secret}
  pin: {default: "", secret: true, help: marked as a secret}
  upstream: {default: "", help: a URL with a password}
  region: {default: none, variable: VAULT_REGION, help: from the environment}
  admin.token: {default: zq7-default-1, help: written here}
  python: {default: python3, variable: VAULT_BIN, help: "from the environment, but no secret"}
  every: {default: 100, from: 10, means: interval-entries, help: changes nothing}
server:
  files: {store.conf: "zone {set.region}\nunlock {set.pin}\n"}
  environment: {DB_PASSWORD: zq7-environment-2, CONFIGURATION: "{here}/conf", EVERY: "{set.every}"}
  start: ["{set.python}", -IS, vault.py, "{addr}", "{set.digest}", tls.key, "{set.password}", "{set.upstream}", "{set.admin.token}", "q://me:zq7-template-3@b/"]
  ready: {post: /, body: {op: read, key: "0"}}
operations:
  read: {post: /, body: {op: read, key: "{key}"}, value: json.value}
  append: {post: /, body: {op: append, key: "{key}", value: "{value}"}}
  list: {post: /, body: {op: list, key: "{key}"}, value: json.value}
fail: {status: 409}
