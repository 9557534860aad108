about: the cluster shrinks while a follower is down, which learns of that from a snapshot, and then grows again
weight: 3
steps:
  - needs: [even-nodes, frequent-snapshots]
  - name: {as: absent, from: followers}
  - name: {as: removed, from: followers, except: absent}
  - name: {as: others, except: [absent, removed], count: all}
  - fault: {kind: kill, target: absent}
  - fault: {kind: members, target: removed}
  - wait: {compaction: {on: others}}
  - heal: absent
  - wait: {response: absent}
  - wait: {ms: 1000} # It reports its members.
  - converge
  - heal: removed
  - include: audit
