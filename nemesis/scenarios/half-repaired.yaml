about: "`victim` misses some writes, crashes during their repair, and stands against the servers `stale`, which have them"
steps:
  - needs: [leader, odd-nodes, majority-restart]
  - load: pause
  - fault: {kind: kill, target: victim}
  - write: {to: others, count: 5}
  - name: {as: senders, from: others, except: stale, count: all}
  # The senders lose their quorum, so the repair may take place in a newer term than `stale` know.
  - fault: {kind: kill, target: stale}
  - wait: {ms: 700}
  - inject: {phase: catch-up, on: victim, healing: victim, actions: [kill], stay_down: true}
  - fault: {kind: kill, target: senders}
  - heal: [victim, stale]
  - wait: {leader: {among: [victim, stale]}}
  - write: {to: [victim, stale], count: 3}
