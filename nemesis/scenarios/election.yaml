about: a server reaches a crash point while a new leader is elected
weight: 2
steps:
  - needs: [leader, three-nodes]
  - load: pause
  - name: {as: old-leader, from: leader}
  - name: {as: voters, except: old-leader, count: all}
  - fault: {kind: kill, target: old-leader}
  - inject: {phase: election, on: voters}
  - write: {to: voters, count: 3}
