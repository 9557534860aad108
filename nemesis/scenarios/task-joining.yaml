about: tasks are aimed at a server that joins the cluster, and at a learner before its promotion
weight: 3
steps:
  - name: {as: victim, from: followers}
  - choose:
      - [{fault: {kind: members, target: victim}}]
      - [{fault: {kind: wipe, target: victim}}]
  - join: victim
  - task: {target: victim, pair: rarest, background: true}
  - include: new-pairs
  - wait: {response: victim}
  - task: {target: victim, pair: rarest}
  - include: new-pairs
  - wait: {ms: 300}
  - heal: victim
  - include: audit
