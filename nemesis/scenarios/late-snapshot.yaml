about: the first large request of a catch-up reaches the follower after it has compacted its log again
weight: 3
steps:
  - needs: [leader, frequent-snapshots]
  - name: {as: victim, from: followers}
  - name: {as: others, except: victim, count: all}
  - fault: {kind: kill, target: victim}
  - wait: {compaction: {on: others}}
  - name: {as: sender, from: leader}
  - name: {as: stale, except: [sender, victim], count: minority}
  - hold-requests: {from: sender, to: victim, min_bytes: 1000, healing: victim, as: late}
  - fault: {kind: kill, target: stale}
  - load: resume
  - write: {to: sender, count: 3}
  - wait: {compaction: {on: victim}}
  - include: deliver-late
  - situation: {name: late-snapshot, proof: {delivered-late: late}}
  - include: hand-over
