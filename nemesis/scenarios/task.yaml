about: tasks run on a healthy cluster, one after the other and then at the same time
weight: 6
steps:
  - load: resume
  - task: {as: previous}
  - repeat: {times: 3, steps: [{heal: previous}, {task: {as: previous}}]}
  # What a task has changed must survive a restart before it is undone. For other tasks, the audit's restart is enough.
  - try: [{needs: [full-restart, reversible-task]}, {stop: {target: all, as: changed}}, {heal: changed}]
  - choose:
      - [{heal: previous}]
      - [{task: {background: true}}, {task: {}}]
  - include: audit
