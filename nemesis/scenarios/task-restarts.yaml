about: different tasks follow each other, while one server after the other stops and recovers
weight: 3
steps:
  - repeat:
      times: 2
      steps:
        - name: {as: victim}
        - task: {target: victim, pair: rarest, at_stop: true}
        - task: {target: victim, pair: new, at_stop: true}
        - stop: {target: victim}
        - heal: victim
        - task: {target: victim, pair: rarest, background: true}
        - task: {target: victim, pair: new, background: true}
        - verify
  - converge
