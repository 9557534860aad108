about: one thread of a server under load is held at a function, and then released or killed
weight: 48
steps:
  - load: resume
  - repeat:
      times: 3
      steps:
        - inject: {phase: steady, functions: true, actions: [delay]}
        - inject: {phase: steady, functions: true, actions: [kill]}
  - verify
  # Later writes hide a skipped one from the clients, but not from a digest.
  - converge
