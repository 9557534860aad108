about: a follower crashes at a point of its catch-up, and then stands for election before or after it is repaired
weight: 16
steps:
  - name: {as: victim, from: followers}
  - name: {as: stale, from: followers, except: victim, count: minority}
  - name: {as: others, except: victim, count: all}
  - name: {as: holders, except: stale, count: all}
  - choose:
      # These are short, so they come first: one long episode uses up the scenario's share of several minutes.
      - [{include: half-repaired}]
      - [{include: half-repaired}]
      # After the repair, the follower acknowledges more writes, and is their only holder.
      - - needs: [frequent-snapshots]
        - fault: {kind: kill, target: victim}
        - wait: {compaction: {on: others, restart: if-faster}}
        - load: pause # The next snapshot would repair the damage.
        - fault: {kind: kill, target: stale}
        - inject: {phase: catch-up, on: victim, healing: victim, witness: true}
        - write: {to: holders, count: 5}
        - situation: {name: snapshot-transfer, proof: {installed-snapshot: victim}}
        - include: hand-over
      - [{include: half-repaired}]
