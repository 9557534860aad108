about: one file operation of a follower that catches up is held, while maintenance tasks run and the cluster goes on
weight: 4
steps:
  - needs: [three-nodes, frequent-snapshots]
  - name: {as: absent, from: followers}
  - name: {as: others, except: absent, count: all}
  - fault: {kind: kill, target: absent}
  - wait: {compaction: {on: others, restart: if-faster}}
  - name: {as: old-leader, from: leader}
  - inject: {phase: catch-up, on: absent, healing: absent, actions: [hold], as: victim}
  - include: meanwhile
