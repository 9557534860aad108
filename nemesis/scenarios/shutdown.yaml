about: a server is stopped gracefully under load, and may reach a crash point while it shuts down
weight: 3
steps:
  - load: resume
  - wait: {ms: 200}
  - choose:
      - [{name: {as: stopped, from: followers}}, {needs: [three-nodes]}, {stop: {target: stopped}}, {heal: stopped}]
      - [{inject: {phase: shutdown}}]
      - [{name: {as: stopped, from: leader}}, {stop: {target: stopped}}, {heal: stopped}]
      - [{inject: {phase: shutdown}}]
  - verify
