about: a server crashes while another one is out of the cluster, so that its snapshot has a changed membership
weight: 3
steps:
  - needs: [frequent-snapshots]
  - name: {as: removed, from: followers}
  - name: {as: members, except: removed, count: all}
  - fault: {kind: members, target: removed}
  - wait: {ms: 1500} # Snapshots are written meanwhile.
  # An I/O error could stop a server for good, and the others would have no majority with which to add a member.
  - inject: {phase: steady, actions: [kill, power-loss, torn-write], on: members, as: victim, survivor: survivor}
  - wait: {ms: 700} # The restarted server reports its membership.
  - heal: removed
  - include: expose
