about: one thread is held at a function that only a task, a recovery, a catch-up, an election or a shutdown runs
weight: 6
steps:
  - name: {as: absent, from: followers}
  - name: {as: old-leader, from: leader}
  - choose:
      - [{inject: {phase: maintenance, functions: true, actions: [kill, delay]}}]
      - - fault: {kind: kill, target: absent}
        - inject: {phase: recovery, on: absent, healing: absent, functions: true, actions: [kill, delay]}
      - - needs: [three-nodes, frequent-snapshots]
        - name: {as: others, except: absent, count: all}
        - fault: {kind: kill, target: absent}
        - wait: {compaction: {on: others, restart: if-faster}}
        - inject: {phase: catch-up, on: absent, healing: absent, functions: true, actions: [kill, delay]}
      - - needs: [leader, three-nodes]
        - name: {as: voters, except: old-leader, count: all}
        - fault: {kind: kill, target: old-leader}
        - inject: {phase: election, on: voters, functions: true, actions: [kill, delay]}
      - [{inject: {phase: shutdown, functions: true, actions: [kill]}}]
      - [{inject: {phase: steady, functions: true, actions: [hold], as: victim}}, {include: meanwhile}]
