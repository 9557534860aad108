about: a server crashes or restarts while another one is out of the cluster, so that its snapshot or its log has changes of the members
weight: 12
steps:
  - name: {as: removed, from: followers}
  - name: {as: members, except: removed, count: all}
  - choose:
      - - needs: [frequent-snapshots]
        - fault: {kind: members, target: removed}
        - wait: {ms: 1500} # Snapshots are written meanwhile.
        # An I/O error could stop a server for good, and the others would have no majority with which to add a member.
        - inject: {phase: steady, actions: [kill, power-loss, torn-write], on: members, as: victim, survivor: survivor}
        - wait: {ms: 700} # The restarted server reports its membership.
        - heal: removed
        - include: expose
      # The second change follows before a snapshot covers the first, so a restart replays both.
      - - load: pause
        - fault: {kind: members, target: removed}
        - heal: removed
        - fault: {kind: members, target: removed}
        - name: {as: restarted, from: members}
        - choose:
            - [{stop: {target: restarted}}]
            - [{fault: {kind: kill, target: restarted}}]
        - heal: restarted
        - wait: {response: restarted}
        - wait: {ms: 500}
