system: versions
port: 8080
server:
  start: [python3, -S, versions.py, "{addr}"]
operations:
  read:
    get: /{key}
    ok: [{status: 200}, {status: 404, json.error: absent}]
    value: json.value
  write: {put: "/{key}", body: "{value}"}
  cas:
    - {get: "/{key}", ok: {json.value: "{from}"}}
    - {put: "/{key}?version={previous.json.version}", body: "{to}", fail: {status: 409}}
client:
  program: [python3, -S, versions.py]
  operations: [delete]
