about: appends of a single server are torn or fail, and it acknowledges more writes before it crashes again
weight: 5
steps:
  # A snapshot would discard the damaged log. In a cluster, `restarted-witness` does the same.
  - needs: [one-node, rare-snapshots]
  - name: {as: victim}
  - load: resume
  # Only some tears split a record.
  - repeat:
      times: 3
      steps:
        - inject: {phase: steady, on: victim, observe_ms: 1000, hits: [{action: torn-write, at: "before sync **", skip: 1}]}
        - write: {to: victim, count: 3}
  - inject: {phase: steady, on: victim, actions: [eio, enospc]}
  - verify
  - write: {to: victim, count: 3}
  - fault: {kind: kill, target: victim}
