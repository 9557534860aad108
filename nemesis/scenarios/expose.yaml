about: looks for latent damage on `victim`, and on a `survivor` that kept running after an I/O error
steps:
  - lose-unsynced-files: {as: victim, unless: survivor}
  # A crash can hide damage in memory, and the next snapshot can hide damage on disk, so both orders are tried.
  - choose:
      - [{fault: {kind: power-loss, target: survivor}}]
      - [{needs: [three-nodes]}, verify, {fault: {kind: power-loss, target: survivor}}]
      # A kill keeps what a failed sync covered, although the server may have given that up.
      - [{fault: {kind: kill, target: survivor}}]
  - verify
  # As the leader, the victim shows its data to the clients.
  - try: [{fault: {kind: transfer, peers: victim}}]
