about: a chain of crashes and errors at the file operations of maintenance tasks
weight: 12
steps:
  - needs: [frequent-snapshots]
  - load: bursts
  - repeat: {times: 8, steps: [{inject: {phase: maintenance, as: victim, survivor: survivor}}]}
  - include: expose-or-hand-over
