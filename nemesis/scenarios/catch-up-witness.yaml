about: a follower crashes at a point of its catch-up, acknowledges more writes, and is then their only holder
weight: 3
steps:
  - needs: [frequent-snapshots]
  - name: {as: victim, from: followers}
  - name: {as: stale, from: followers, except: victim, count: minority}
  - name: {as: others, except: victim, count: all}
  - name: {as: holders, except: stale, count: all}
  - fault: {kind: kill, target: victim}
  - wait: {compaction: {on: others, restart: if-faster}}
  - load: pause # The next snapshot would repair the damage.
  - fault: {kind: kill, target: stale}
  - inject: {phase: catch-up, on: victim, healing: victim, witness: true}
  - write: {to: holders, count: 5}
  - situation: {name: snapshot-transfer, proof: {installed-snapshot: victim}}
  - include: hand-over
