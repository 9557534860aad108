about: kills all but `victim` and `stale`, and then delivers the requests `late`
steps:
  - name: {as: others, except: [victim, stale], count: all}
  - fault: {kind: kill, target: others}
  - heal: late
  - wait: {ms: 100}
