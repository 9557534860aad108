about: leaves the newest writes on the disk of `victim` alone, and gives the killed servers `stale` the first chance to lead
steps:
  - needs: [odd-nodes, majority-restart]
  # The leader would repair the victim within one heartbeat.
  - name: {as: others, except: [victim, stale], count: all}
  - fault: {kind: kill, target: others}
  - fault: {kind: power-loss, target: victim}
  - situation: {name: sole-witness, proof: {sole-copy: {on: victim, missing_on: stale}}}
  # A server that has been waiting asks for votes at once. One that has just started waits for a whole timeout.
  - heal: stale
  - wait: {campaign: {by: stale}}
  - choose:
      - [{heal: victim}]
      - [{inject: {phase: recovery, on: victim, healing: victim, witness: true}}]
  - wait: {leader: {among: [victim, stale]}}
  - write: {to: [victim, stale], count: 3}
