about: one file operation of a candidate or a voter is held until the election has timed out
weight: 2
steps:
  - needs: [leader, three-nodes]
  - load: pause
  - name: {as: old-leader, from: leader}
  - name: {as: voters, except: old-leader, count: all}
  - fault: {kind: kill, target: old-leader}
  - inject: {phase: election, on: voters, actions: [hold], as: victim}
  - wait: {ms: 1500}
  - heal: victim
  - write: {to: voters, count: 3}
