about: a request of the leader reaches a follower after newer ones, when the leader is gone
weight: 3
steps:
  - needs: [leader, rare-snapshots]
  - load: pause
  - name: {as: sender, from: leader}
  - name: {as: victim, from: followers}
  - name: {as: stale, from: followers, except: victim, count: minority}
  - fault: {kind: kill, target: stale}
  - hold-requests: {from: sender, to: victim, as: late}
  - write: {to: sender, count: 6}
  - include: deliver-late
  - situation: {name: late-request, proof: {delivered-late: late}}
  - include: hand-over
