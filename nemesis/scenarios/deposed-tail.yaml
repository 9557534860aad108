about: a deposed leader with unreplicated entries gets the first chance to lead again
weight: 4
steps:
  - include: depose
  - name: {as: stale, from: old-side, count: all}
  - name: {as: victim, from: new-leader} # In most other hand-overs, a follower is the witness.
  - fault: {kind: kill, target: stale}
  - heal: cut
  - include: hand-over
