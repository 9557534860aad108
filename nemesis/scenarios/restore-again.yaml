about: writes a little to a restored store and loses its disks again, before a snapshot can repair the bucket
steps:
  - load: pause
  - wait: {response: all}
  - write: {to: all, count: 1}
  - fault: {kind: lose-everything, target: all}
  - verify
