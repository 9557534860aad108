about: two candidates campaign in one term, and their common voter crashes between their requests
weight: 5
steps:
  - needs: [leader, odd-nodes]
  - load: pause
  - name: {as: old-leader, from: leader}
  - name: {as: second-side, with: old-leader, count: minority}
  - name: {as: voters, except: second-side, count: all}
  # The delay leaves time to isolate the winner before its first entry arrives. The voter's log must not change.
  - fault: {kind: slow-link, variant: delay, target: all, as: delay}
  - fault: {kind: kill, target: second-side}
  - wait: {leader: {among: voters, as: first-leader}}
  - name: {as: victim, from: voters, except: first-leader}
  - name: {as: first-side, from: voters, except: victim, count: all}
  - fault: {kind: partition, target: first-side, as: cut}
  - fault: {kind: power-loss, target: victim}
  - heal: delay
  - heal: second-side
  - wait: {campaign: {by: second-side, against: first-leader}}
  - situation: {name: contested-election, proof: {same-term: {leader: first-leader, candidate: second-side}}}
  - heal: victim
  - wait: {leader: {among: [second-side, victim], as: second-leader}}
  - write: {to: second-leader, count: 5}
  # If both lead the same term, the voter now accepts entries from both.
  - fault: {kind: partition, target: first-side, peers: second-side, as: second-cut}
  - heal: cut
  - load: resume
  - wait: {ms: 500}
