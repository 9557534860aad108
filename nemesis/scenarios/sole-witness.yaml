about: a server crashes at a point while it holds the only remaining copy of some acknowledged writes
weight: 12
steps:
  - name: {as: stale, from: followers, count: minority}
  - name: {as: holders, except: stale, count: all}
  # A follower has acknowledged entries that it has not applied, and so has more to lose than the leader.
  - choose:
      - [{name: {as: candidates, from: followers, except: stale}}]
      - [{name: {as: candidates, from: holders, count: all}}]
  - fault: {kind: kill, target: stale}
  - write: {to: holders, count: 3}
  # A snapshot that is written in the background grows stale during the stall.
  - inject: {phase: steady, on: candidates, as: victim, witness: true, stay_down: true, stall_ms: 250}
  - name: {as: victim, from: candidates, with: victim}
  - include: hand-over
  # Some damage only affects what the server writes after its restart. The others have missed those writes.
  - name: {as: stale, from: others, count: all}
  - include: hand-over
