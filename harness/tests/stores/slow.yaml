system: slow
port: 8080
defaults: {nodes: 2, rate: 7, min_ops: 5, quiet_period: 0s}
server:
  start: [sleep, 600]
  helpers: {worker: [sleep, 601], bystander: [sleep, 602]}
  # The output of commands is not checked for error patterns.
  prepare: [[echo, assertion failed]]
  # It would fail a second time.
  bootstrap: {command: [sh, -c, 'mkdir "$1" && cp "$0" "$1" && sync "$1"/* "$1" "$1/.."', "{here}/slow.yaml", "{shared}/formed"]}
  ready: {command: [test, -f, "{shared}/formed/slow.yaml"]}
  status: {client: [who-leads, n2], is-leader: {json.leader: "{node}"}, reports: {leader: json.leader}}
  slow-response-threshold: 5s
client: {program: [python3, "{here}/slow.py", "{shared}"], operations: [read, write], parallel: 200}
