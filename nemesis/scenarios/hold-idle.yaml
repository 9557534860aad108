about: one file operation is held while more work falls due, and is released when nobody writes any more
weight: 3
steps:
  - needs: [frequent-snapshots]
  - inject: {phase: steady, actions: [hold], as: victim}
  - load: resume
  - wait: {ms: 1200} # The next snapshot falls due.
  - load: pause
  - wait: {ms: 100}
  - heal: victim
  - converge
