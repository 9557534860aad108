about: tasks run on a healthy cluster, one after the other and then at the same time
weight: 4
steps:
  - load: resume
  - task: {as: previous}
  - repeat: {times: 3, steps: [{heal: previous}, {task: {as: previous}}]}
  - choose:
      - [{heal: previous}]
      - [{task: {background: true}}, {task: {}}]
  - include: audit
