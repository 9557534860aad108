about: one request to the bucket hangs while the store goes on, and then all disks are lost
weight: 24
steps:
  - needs: [bucket, frequent-snapshots]
  - load: resume
  - inject: {phase: steady, actions: [hold-request, hold-response], as: victim}
  - wait: {ms: 2500} # Snapshots and compactions overtake it.
  - fault: {kind: lose-everything, target: all, as: loss}
  - load: pause
  - heal: loss
  - include: restore-again
