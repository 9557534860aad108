about: a follower is killed before it syncs its newest entries, acknowledges them after its restart, and is then their only holder
weight: 2
steps:
  - needs: [leader]
  - load: pause # Any later append would sync these entries too.
  - name: {as: sender, from: leader}
  - name: {as: victim, from: followers}
  - name: {as: stale, from: followers, except: victim, count: minority}
  - fault: {kind: kill, target: stale}
  # The writes queue up behind a heartbeat, and then arrive together.
  - fault: {kind: hold, variant: incoming, target: victim, peers: sender, as: appends}
  - wait: {ms: 120}
  - send: {to: sender, writes: 4, wait_ms: 30}
  - inject:
      phase: steady
      on: victim
      healing: appends
      witness: true
      observe_ms: 1000
      hits: [{action: witness-kill, at: "before sync **"}]
  - wait: {response: victim}
  - wait: {ms: 300}
  - include: hand-over
