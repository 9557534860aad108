system: slow
port: 8080
defaults: {nodes: 2, rate: 7, min_ops: 5, quiet: 0s}
server:
  start: [sleep, 600]
  helpers: {worker: [sleep, 601], bystander: [sleep, 602]}
  # The output of commands is not checked for error patterns.
  prepare: [[echo, assertion failed]]
  # It would fail a second time.
  form: {command: [sh, -c, 'mkdir "$1" && cp "$0" "$1" && sync "$1"/* "$1" "$1/.."', "{here}/slow.yaml", "{shared}/formed"]}
  ready: {command: [test, -f, "{shared}/formed/slow.yaml"]}
  status: {client: [who-leads, n2], leads: {json.leader: "{node}"}, tells: {leader: json.leader}}
  late-after: 5s
client: {program: [python3, "{here}/slow.py", "{shared}"], operations: [read, write], parallel: 200}
