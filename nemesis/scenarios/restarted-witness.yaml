about: a follower's appends are torn and fail, it acknowledges more writes, and is then their only holder
weight: 8
steps:
  - needs: [rare-snapshots]
  - name: {as: stale, from: followers, count: minority}
  - name: {as: victim, from: followers, except: stale}
  - name: {as: holders, except: stale, count: all}
  - fault: {kind: kill, target: stale}
  - load: resume
  # Entries queue up during a pause, so that one of the next appends spans several sectors. Only some tears split a record.
  - repeat:
      times: 3
      steps:
        - fault: {kind: pause, target: victim}
        - wait: {ms: 100}
        - inject:
            phase: steady
            on: victim
            healing: victim
            witness: true
            observe_ms: 1000
            hits: [{action: witness-torn-write, at: "before sync **", skip: 1}]
        - write: {to: holders, count: 3}
  # The error comes last, because the leader would repair its damage at the next restart.
  - fault: {kind: pause, target: victim}
  - wait: {ms: 100}
  - choose:
      - - inject:
            phase: steady
            on: victim
            healing: victim
            witness: true
            observe_ms: 1000
            hits: [{action: witness-eio, at: "before sync **", skip: 1, duration_ms: 50}]
      - - inject: {phase: steady, on: victim, healing: victim, witness: true, actions: [eio]}
  - write: {to: holders, count: 3}
  - include: hand-over
