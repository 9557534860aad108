about: either includes `expose`, or makes `victim` the only holder of some new writes and hands over
steps:
  - choose:
      - [{include: expose}]
      - - name: {as: victim, with: victim}
        - name: {as: stale, from: followers, except: victim, count: minority}
        - name: {as: holders, except: stale, count: all}
        - fault: {kind: kill, target: stale}
        - write: {to: holders, count: 5}
        - include: hand-over
