about: a deposed leader crashes while its unreplicated entries are overwritten, and is then the only holder of newer writes
weight: 10
steps:
  - include: depose
  - choose:
      - []
      - [{needs: [frequent-snapshots]}, {load: resume}, {wait: {compaction: {on: new-side}}}, {load: pause}]
  - name: {as: victim, from: old-leader}
  - name: {as: stale, from: new-side, except: new-leader, count: minority}
  - name: {as: holders, except: stale, count: all}
  - fault: {kind: kill, target: stale}
  - inject: {phase: truncation, on: victim, healing: cut, witness: true}
  - write: {to: holders, count: 5}
  - situation: {name: tail-overwritten-by-entries, proof: {overwritten-by-entries: victim}}
  - situation: {name: tail-overwritten-by-snapshot, proof: {overwritten-by-snapshot: victim}}
  - include: hand-over
