about: a server restarts with another value of a setting, and then with the former one
weight: 1
steps:
  - name: {as: changed}
  - load: resume
  - stop: {target: changed, set: drawn}
  - heal: changed
  - wait: {response: changed}
  - wait: {ms: 1500} # It writes files with the new setting.
  - verify
  - choose:
      - [{stop: {target: changed}}]
      - [{fault: {kind: power-loss, target: changed}}]
  - verify
