about: a server that has acknowledged a newer leader's writes restarts, and reaches only the old leader
weight: 3
steps:
  - needs: [odd-nodes, majority-restart, rare-snapshots]
  - include: isolate-leader
  - send: {to: old-leader, writes: 1}
  - fault: {kind: pause, target: old-side} # Otherwise it may step down.
  - wait: {leader: {among: new-side, as: new-leader}}
  - write: {to: new-leader, count: 5}
  - name: {as: victim, from: new-side, except: new-leader}
  - name: {as: others, from: new-side, except: victim, count: all}
  - fault: {kind: kill, target: others}
  - fault: {kind: power-loss, target: victim}
  - heal: victim
  - wait: {response: victim}
  - heal: old-side
  - send: {to: old-leader, writes: 1}
  - situation: {name: restarted-beside-deposed, proof: {deposed: old-leader}}
  - heal: cut
  - write: {to: [old-side, victim], count: 3}
