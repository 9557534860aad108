about: a follower's old messages reach a deposed leader that has a new read waiting
weight: 4
steps:
  - needs: [leader, three-nodes]
  - load: pause
  # The outcome depends on which follower wins the election and on which key is read first, and an attempt is short.
  - repeat:
      times: 5
      steps:
        - name: {as: old-leader, from: leader}
        - name: {as: slow, from: followers, count: minority}
        - name: {as: new-side, except: old-leader, count: all}
        - name: {as: others, from: new-side, except: slow, count: all}
        # The follower waits long enough to repeat a request. Its repetition and its acknowledgements are then held.
        - fault: {kind: hold, variant: incoming, target: slow, peers: old-leader, as: requests}
        - send: {to: slow, reads: 1}
        - wait: {ms: 100}
        - fault: {kind: hold, variant: outgoing, target: slow, peers: old-leader, as: acknowledgements}
        - wait: {ms: 430}
        - heal: requests
        - wait: {ms: 60}
        - fault: {kind: pause, target: old-leader}
        - fault: {kind: hold, variant: both-ways, target: others, peers: old-leader, as: cut}
        - fault: {kind: hold, variant: outgoing, target: old-leader, peers: slow, as: second-cut}
        - wait: {leader: {among: new-side, as: new-leader}}
        # Enough writes to change the keys that are then read.
        - write: {to: new-leader, count: 100}
        - heal: old-leader
        - send: {to: old-leader, reads: 2, wait_ms: 100}
        - situation: {name: late-acknowledgement, proof: {deposed: old-leader}}
        - heal: acknowledgements
        - wait: {ms: 100}
        - heal: [cut, second-cut]
        - wait: {ms: 300}
