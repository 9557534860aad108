about: a chain of crashes and errors at the file operations of maintenance tasks
weight: 16
steps:
  - needs: [frequent-snapshots]
  - load: bursts
  - repeat: {times: 5, steps: [{inject: {phase: maintenance, as: victim, survivor: survivor}}]}
  - include: expose-or-hand-over
