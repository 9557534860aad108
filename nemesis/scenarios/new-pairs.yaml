about: starts the tasks that have never met a server in the present state of `victim`
steps:
  - try: [{repeat: {times: 5, steps: [{task: {target: victim, pair: new, background: true}}]}}]
