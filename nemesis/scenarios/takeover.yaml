about: a writer hangs at a request to the bucket, and continues after a successor has written, compacted and cleaned up
weight: 36
steps:
  - needs: [bucket, frequent-snapshots]
  - inject: {phase: steady, actions: [hold-request, hold-response], as: victim}
  # Otherwise all clients would soon wait for the zombie.
  - load: pause
  - takeover: {from: victim, as: zombie}
  - repeat: {times: 2, steps: [{write: {to: victim, count: 2}}, {try: [{task: {as: cleanup}}, {heal: cleanup}]}]}
  - wait: {ms: 1500} # The collectors run.
  # The held request goes first, before the zombie's others can show it that it was replaced.
  - heal: victim
  - wait: {ms: 50}
  - heal: zombie
  - include: restore-again
