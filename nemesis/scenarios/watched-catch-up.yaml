about: a follower is cut off and then installs a snapshot, while its clients keep their subscriptions
weight: 8
steps:
  - needs: [three-nodes, frequent-snapshots, watchers]
  - name: {as: absent, from: followers}
  - name: {as: others, except: absent, count: all}
  - load: resume
  - wait: {ms: 500} # The watchers subscribe, and receive some events.
  - fault: {kind: partition, target: absent}
  - wait: {compaction: {on: others, restart: if-faster}}
  - heal: absent
  - verify
  - load: resume
  - wait: {ms: 500}
