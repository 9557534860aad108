about: three leaders in a row each reach only a part of the cluster (figure 8 of the Raft paper)
weight: 4
steps:
  - needs: [leader, odd-nodes, rare-snapshots]
  - load: pause
  - name: {as: first-leader, from: leader}
  - name: {as: first-side, with: first-leader, count: minority}
  - name: {as: voters, except: first-side, count: all}
  # The delay leaves time to isolate a leader before its next request arrives.
  - fault: {kind: slow-link, variant: delay, target: all, as: delay}
  - fault: {kind: partition, target: first-side, as: first-cut}
  - send: {to: first-leader, writes: 3}
  - fill: {to: first-leader, writes: 80} # More than one request usually carries.
  - wait: {leader: {among: voters, as: second-leader}}
  - name: {as: second-side, from: voters, with: second-leader, count: minority}
  - name: {as: middle, from: voters, except: second-side, count: all}
  - fault: {kind: partition, target: second-side, as: second-cut}
  - send: {to: second-leader, writes: 2}
  - heal: first-cut
  - wait: {leader: {among: [first-side, middle], as: third-leader}}
  - wait: {commit: third-leader}
  - fault: {kind: partition, target: first-side, as: third-cut}
  - situation: {name: short-lived-leaders, proof: {led-in-turn: [first-leader, second-leader, third-leader]}}
  - heal: delay
  - heal: second-cut
  - wait: {leader: {among: voters, as: last-leader}}
  - write: {to: last-leader, count: 3}
