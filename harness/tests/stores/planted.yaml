system: planted
port: 7379
settings:
  every: {default: 100, from: 10, means: interval-entries, help: entries between two checkpoints}
  idle: {default: 100, from: 10, means: interval-entries, help: changes nothing}
  told: {default: /dev/null, help: the file in which maintenance is noted}
server:
  start: [python3, -S, planted.py, "{addr}", "{data}", "{set.every}", "{set.idle}"]
upkeep:
  note:
    every: 1s
    requests:
      - {redis: [UPKEEP, "{set.told}", first], value: json}
      - {redis: [UPKEEP, "{set.told}", then, "{value}"]}
operations:
  read: {redis: [GET, "{key}"], value: json}
  write: {redis: [SET, "{key}", "{value}"]}
  cas: {redis: [CAS, "{key}", "{from}", "{to}"], ok: {json: 1}, fail: {json: 0}}
