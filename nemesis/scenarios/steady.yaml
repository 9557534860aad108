about: a chain of crashes and errors at the file operations of the servers, and at those of their recoveries
weight: 28
steps:
  - load: bursts
  - repeat: {times: 10, steps: [{inject: {phase: steady, as: victim, survivor: survivor}}]}
  - include: expose
  # The verification samples only a few keys.
  - converge
