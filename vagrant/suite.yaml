# Checks that the cluster keeps every acknowledged write through three kinds of fault.
name: machines
expect: {rpo.lost: 0}
tests:
  - name: kills
    from: cluster.yaml
    nemesis: [kill]
  - name: partitions
    from: cluster.yaml
    nemesis: [partition]
  # A follower stays away until the others have compacted their logs, and must catch up from a snapshot.
  - name: lag
    from: cluster.yaml
    nemesis: [lag]
    time: 1m
    settings: {checkpoint.every: 20, log.retention: trailing=5}
