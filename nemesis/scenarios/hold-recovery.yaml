about: one file operation of a restarting server is held, while maintenance tasks run and the cluster goes on
weight: 1
steps:
  - needs: [three-nodes, frequent-snapshots]
  - name: {as: old-leader, from: leader}
  - name: {as: restarted, from: followers}
  - fault: {kind: kill, target: restarted}
  - inject: {phase: recovery, on: restarted, healing: restarted, actions: [hold], as: victim}
  - include: meanwhile
