about: a deposed leader crashes while its unreplicated entries are overwritten, and is already the only holder of older writes
weight: 4
steps:
  - needs: [leader]
  - load: pause
  - name: {as: victim, from: leader}
  - name: {as: stale, from: followers, count: minority}
  - name: {as: successors, from: followers, except: stale, count: all}
  - fault: {kind: kill, target: stale}
  - write: {to: victim, count: 8}
  - fault: {kind: partition, target: victim, as: cut}
  - send: {to: victim, writes: 3}
  # The stale servers must vote. The delay leaves time to kill them again before they get any entry.
  - fault: {kind: slow-link, variant: delay, target: all, as: delay}
  - heal: stale
  - wait: {leader: {among: successors, as: new-leader}}
  - fault: {kind: kill, target: stale}
  - heal: delay
  - situation: {name: longer-tail, proof: {longer-tail: {on: victim, than: new-leader}}}
  - choose:
      - - inject:
            phase: truncation
            on: victim
            healing: cut
            witness: true
            stay_down: true
            hits: [{action: witness-kill, at: "after truncate **"}]
      - - inject: {phase: truncation, on: victim, healing: cut, witness: true, stay_down: true}
  - include: hand-over
