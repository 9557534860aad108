about: compares the idle replicas, restarts all servers, and compares them again
steps:
  - verify
  - converge
  - try:
      - needs: [full-restart]
      - choose:
          - [{stop: {target: all, as: restart}}]
          - [{fault: {kind: kill, target: all, as: restart}}]
      - converge
  - verify
