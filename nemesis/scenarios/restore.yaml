about: all disks are lost, and the restore from the bucket reaches a crash point
weight: 8
steps:
  - needs: [bucket]
  - name: {as: restored}
  - fault: {kind: lose-everything, target: all, as: loss}
  - inject: {phase: recovery, on: restored, healing: loss}
  - include: restore-again
