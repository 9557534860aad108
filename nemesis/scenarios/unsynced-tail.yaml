about: the load runs undisturbed for longer than the store's bound on lost writes, and then all servers lose power
weight: 8
steps:
  - needs: [bounded-loss]
  - choose:
      - [{wait: {ms: 3000}}]
      - [{wait: {ms: 4500}}]
      - [{wait: {ms: 12000}}]
  - fault: {kind: power-loss, target: all}
  - verify
