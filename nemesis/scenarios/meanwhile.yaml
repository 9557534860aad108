about: acts on the cluster while `victim` is held at a point, releases or crashes it, and restarts it to see what its disk has
steps:
  - try: [{repeat: {times: 3, steps: [{task: {}}]}}]
  - include: new-pairs
  - choose:
      - []
      - - needs: [leader, three-nodes]
        - name: {as: voters, except: old-leader, count: all}
        - fault: {kind: partition, target: old-leader, as: cut}
        - wait: {campaign: {by: voters}}
        - heal: cut
        - wait: {ms: 300}
      - - load: resume
        - wait: {ms: 1500} # Another snapshot is written.
      # A second snapshot is sent before the first has been installed.
      - - needs: [three-nodes, frequent-snapshots]
        - name: {as: senders, except: victim, count: all}
        - fault: {kind: partition, target: victim, as: cut}
        - wait: {compaction: {on: senders, restart: if-faster}}
        - heal: cut
        - wait: {ms: 1000}
  # The next snapshot may repair the disk, and a crash hides damage in memory, so both orders are tried.
  - choose:
      - [{heal: victim}, {wait: {ms: 100}}]
      - [{heal: victim}, verify]
      - []
  - fault: {kind: power-loss, target: victim}
  - verify
