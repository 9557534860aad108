about: a follower is wiped, and reaches a crash point while it joins the cluster again
weight: 6
steps:
  - needs: [frequent-snapshots]
  - name: {as: wiped, from: followers}
  - fault: {kind: wipe, target: wiped}
  - inject: {phase: join, on: wiped, healing: wiped, as: victim, survivor: survivor}
  - include: expose-or-hand-over
