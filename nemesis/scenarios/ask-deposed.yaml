about: clients read and write on the old leader just after its successor has acknowledged writes
weight: 5
steps:
  - include: isolate-leader
  # A paused leader cannot notice that its lease or its quorum is gone.
  - choose:
      - []
      - [{fault: {kind: pause, target: old-side}}]
  - wait: {leader: {among: new-side, as: new-leader}}
  - write: {to: new-leader, count: 12}
  - send: {to: old-leader, reads: 2} # These wait in its socket if it is paused.
  - heal: old-side
  - situation: {name: deposed-leader-asked, proof: {deposed: old-leader}}
  - send: {to: old-leader, writes: 1, wait_ms: 50}
  - send: {to: old-leader, reads: 6, wait_ms: 150}
