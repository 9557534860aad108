about: a server crashes at a point while it holds the only remaining copy of some acknowledged writes
weight: 10
steps:
  - name: {as: stale, from: followers, count: minority}
  - name: {as: holders, except: stale, count: all}
  - fault: {kind: kill, target: stale}
  - write: {to: holders, count: 3}
  - inject: {phase: steady, on: holders, as: victim, witness: true, stay_down: true}
  - name: {as: victim, from: holders, with: victim}
  - include: hand-over
