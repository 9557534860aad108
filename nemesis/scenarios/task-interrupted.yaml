about: a server crashes or the leader changes just after a task has begun
weight: 3
steps:
  - name: {as: old-leader, from: leader}
  - load: resume
  - task: {background: true}
  - choose: [[{wait: {ms: 10}}], [{wait: {ms: 60}}], [{wait: {ms: 300}}]]
  - choose:
      - [{fault: {kind: kill, target: old-leader, as: crash}}, {heal: crash}]
      - - needs: [three-nodes]
        - name: {as: voters, except: old-leader, count: all}
        - fault: {kind: partition, target: old-leader, as: cut}
        - wait: {campaign: {by: voters}}
        - heal: cut
      - [{needs: [full-restart]}, {fault: {kind: kill, target: all, as: crash}}, {heal: crash}]
  - include: audit
