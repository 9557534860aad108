about: a follower returns to a cluster in which nobody writes, and must catch up all the same
weight: 2
steps:
  - needs: [three-nodes]
  - name: {as: absent, from: followers}
  - name: {as: others, except: absent, count: all}
  - choose:
      - [{fault: {kind: kill, target: absent}}]
      - [{fault: {kind: partition, target: absent}}]
  - choose:
      - [{needs: [frequent-snapshots]}, {wait: {compaction: {on: others}}}]
      - [{wait: {ms: 300}}]
  - converge
  - verify
