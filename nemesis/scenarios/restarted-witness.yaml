about: a follower crashes and restarts several times, acknowledges more writes, and is then their only holder
weight: 4
steps:
  - needs: [rare-snapshots]
  - name: {as: stale, from: followers, count: minority}
  - name: {as: victim, from: followers, except: stale}
  - name: {as: holders, except: stale, count: all}
  - fault: {kind: kill, target: stale}
  - load: resume
  # Only some torn writes leave a partial record, and some damage takes a second restart to show.
  - repeat:
      times: 2
      steps:
        - inject: {phase: steady, on: victim, witness: true, actions: [torn-write, kill]}
        - write: {to: holders, count: 3}
  - inject: {phase: steady, on: victim, witness: true, actions: [eio, torn-write]}
  - write: {to: holders, count: 3}
  - include: hand-over
