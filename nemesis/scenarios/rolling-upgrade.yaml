about: servers are upgraded under load; one crashes in its first start, and may be rolled back
weight: 8
steps:
  - name: {as: first}
  - name: {as: rest, except: first, count: all}
  - load: resume
  - stop: {target: first, release: new}
  - choose:
      - [{heal: first}]
      - [{inject: {phase: recovery, on: first, healing: first}}]
  - verify
  - choose:
      # A store may change its format once all servers are upgraded, so only a mixed cluster is rolled back.
      - - needs: [three-nodes]
        - try: [{task: {}}]
        - wait: {ms: 1500}
        - verify
        - stop: {target: first, release: old}
      - - name: {as: second, from: rest}
        - name: {as: last, from: rest, except: second, count: all}
        - stop: {target: second, release: new}
        - verify
        - stop: {target: last, release: new}
        - include: audit
  - verify
