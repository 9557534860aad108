about: a task is aimed at a server that is dead or isolated
weight: 3
steps:
  - needs: [three-nodes]
  - name: {as: unreachable, from: followers}
  - choose:
      - [{fault: {kind: kill, target: unreachable}}]
      - [{fault: {kind: partition, target: unreachable}}]
  - task: {target: unreachable}
  - wait: {ms: 300}
  - heal: unreachable
  - verify
  - write: {to: all, count: 3}
