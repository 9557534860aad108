about: a task runs while a server is away, which then returns by log or by snapshot
weight: 3
steps:
  - needs: [three-nodes]
  - name: {as: absent, from: followers}
  - name: {as: others, except: absent, count: all}
  - load: resume
  - choose:
      - [{fault: {kind: kill, target: absent}}]
      - [{stop: {target: absent}}]
      - [{fault: {kind: partition, target: absent}}]
  - task: {}
  - choose:
      - [{wait: {ms: 300}}]
      - [{needs: [frequent-snapshots]}, {wait: {compaction: {on: others}}}]
  - heal: absent
  - include: audit
