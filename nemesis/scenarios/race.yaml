about: a chain of kills, each after one thread of the server was held at a function; some threads are released instead
weight: 48
steps:
  - load: bursts
  - repeat:
      times: 3
      steps:
        - inject: {phase: steady, functions: true, actions: [delay]}
        - repeat: {times: 5, steps: [{inject: {phase: steady, functions: true, actions: [kill]}}]}
  # Later writes hide a skipped one from the clients, but not from a digest.
  - converge
  - verify
