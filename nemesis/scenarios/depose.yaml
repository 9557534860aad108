about: isolates `old-leader` while clients write to it, until `new-leader` has acknowledged other writes
steps:
  - include: isolate-leader
  - send: {to: old-leader, writes: 3}
  - choose:
      - [{fill: {to: old-leader, writes: 40}}]
      - []
  - wait: {leader: {among: new-side, as: new-leader}}
  - write: {to: new-leader, count: 5}
  - situation: {name: longer-tail, proof: {longer-tail: {on: old-leader, than: new-leader}}}
  - situation: {name: shorter-tail, proof: {shorter-tail: {on: old-leader, than: new-leader}}}
