about: a follower is left behind, and reaches a crash point while it catches up
weight: 16
steps:
  - needs: [three-nodes, frequent-snapshots]
  - name: {as: absent, from: followers}
  # A kill is quickest. After a partition or a hold, old appends race with the snapshot. A follower that can still send
  # repeats the requests that it has forwarded, so that the snapshot holds one copy and the log another.
  - choose:
      - [{fault: {kind: kill, target: absent}}]
      - [{fault: {kind: hold, variant: incoming, target: absent}}]
      - [{fault: {kind: kill, target: absent}}]
      - - choose:
            - [{fault: {kind: partition, target: absent}}]
            - [{fault: {kind: hold, variant: both-ways, target: absent}}]
  - name: {as: others, except: absent, count: all}
  - wait: {compaction: {on: others, restart: if-faster}}
  - inject: {phase: catch-up, on: absent, healing: absent, as: victim, survivor: survivor}
  - situation: {name: snapshot-transfer, proof: {installed-snapshot: absent}}
  - include: expose
