about: pauses the load, and splits `old-leader` and its minority `old-side` from `new-side` with the fault `cut`
steps:
  - needs: [leader, three-nodes]
  - load: pause
  - name: {as: old-leader, from: leader}
  - name: {as: old-side, with: old-leader, count: minority}
  - name: {as: new-side, except: old-side, count: all}
  # After a hold, the servers meet at once and get old messages. After a partition, they must reconnect.
  - choose:
      - [{fault: {kind: hold, variant: both-ways, target: old-side, as: cut}}]
      - [{fault: {kind: partition, target: old-side, as: cut}}]
