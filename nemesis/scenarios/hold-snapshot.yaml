about: one file operation of a server under load is held, while maintenance tasks run and the cluster goes on
weight: 2
steps:
  - needs: [frequent-snapshots]
  - name: {as: old-leader, from: leader}
  - inject: {phase: steady, actions: [hold], as: victim}
  - include: meanwhile
