about: one of the other faults that were drawn for the round, at no particular point
weight: 2
steps:
  - needs: [frequent-snapshots]
  - random-fault
  - lose-unsynced-files: {as: victim}
