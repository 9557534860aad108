about: a task is aimed at a server that is dead or isolated
weight: 3
steps:
  - needs: [three-nodes]
  - name: {as: victim, from: followers}
  - choose:
      - [{fault: {kind: kill, target: victim}}]
      - [{fault: {kind: partition, target: victim}}]
  - task: {target: victim}
  - include: new-pairs
  - wait: {ms: 300}
  - heal: victim
  - verify
  - write: {to: all, count: 3}
