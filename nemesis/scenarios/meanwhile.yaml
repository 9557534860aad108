about: acts on the cluster while `victim` is held at a point, releases or crashes it, and restarts it to see what its disk has
steps:
  - try: [{fault: {kind: maintenance, as: tasks}}]
  - choose:
      - []
      - - needs: [leader, three-nodes]
        - name: {as: voters, except: old-leader, count: all}
        - fault: {kind: partition, target: old-leader, as: cut}
        - wait: {campaign: {by: voters}}
        - heal: cut
        - wait: 300ms
      - - load: resume
        - wait: 1.5s # This is the longest time between two snapshots.
  # The next snapshot may repair the disk, and a crash hides damage in memory, so both orders are tried.
  - choose:
      - [{heal: victim}, {wait: 100ms}]
      - [{heal: victim}, verify]
      - []
  - fault: {kind: power-loss, target: victim}
  - verify
