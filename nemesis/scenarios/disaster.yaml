about: all disks are lost, and the cluster that is restored from a backup must survive tasks and a restart
weight: 2
steps:
  - needs: [backups]
  - load: resume
  - fault: {kind: lose-everything, target: all, as: loss}
  - heal: loss
  - verify
  - try: [{task: {as: first}}, {heal: first}]
  - include: audit
