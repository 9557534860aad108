about: a server is stopped gracefully under load, and may reach a crash point while it shuts down
weight: 3
steps:
  - load: resume
  - wait: {ms: 200}
  - choose:
      # The first shutdown in each role is only observed, so one server is stopped several times. A crash can only damage a
      # snapshot that exists.
      - - needs: [three-nodes, frequent-snapshots]
        - name: {as: stopped, from: followers}
        - repeat: {times: 3, steps: [{inject: {phase: shutdown, on: stopped}}]}
      - [{name: {as: stopped, from: leader}}, {stop: {target: stopped}}, {heal: stopped}]
      - [{repeat: {times: 2, steps: [{inject: {phase: shutdown}}]}}]
      - [{name: {as: stopped, from: followers}}, {needs: [three-nodes]}, {stop: {target: stopped}}, {heal: stopped}]
  - verify
