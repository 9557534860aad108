about: half of an even number of servers are killed, and the others must not acknowledge a write
weight: 4
steps:
  - needs: [leader, even-nodes, majority-quorum]
  - load: pause
  - name: {as: old-leader, from: leader}
  - name: {as: minority, except: old-leader, count: minority}
  - name: {as: another, except: [old-leader, minority]}
  - fault: {kind: kill, target: [minority, another]}
  - send: {to: old-leader, writes: 2, wait_ms: 500}
