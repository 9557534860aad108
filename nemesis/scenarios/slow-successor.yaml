about: a successor hangs at a request of its start, while its predecessor goes on writing, compacts and cleans up
weight: 12
steps:
  - needs: [bucket, frequent-snapshots]
  - name: {as: writer}
  # A writer that has been replaced may serve stale reads.
  - load: pause
  - takeover: {from: writer, as: predecessor, background: true}
  - inject: {phase: recovery, on: writer, actions: [hold-request, hold-response]}
  - repeat: {times: 2, steps: [{send: {to: writer, writes: 2, wait_ms: 300}}, {try: [{task: {as: cleanup}}, {heal: cleanup}]}]}
  - wait: {ms: 1500} # The collectors run.
  - heal: writer
  - wait: {response: writer}
  - send: {to: writer, writes: 2, wait_ms: 300}
  - heal: predecessor
  - include: restore-again
