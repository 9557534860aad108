about: tasks run on a healthy cluster, one after the other or at the same time
weight: 4
steps:
  - load: resume
  - task: {as: first}
  - choose:
      - [{heal: first}, {task: {}}]
      - [{task: {background: true}}, {task: {}}]
  - include: audit
