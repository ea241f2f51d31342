name: jump-clock
description: >-
  The clocks of a region jump an hour ahead, come back, and jump an hour back. At each jump its processes drop their
  leases and get new ones. No write fails, and nothing is taken over.
policy: { maxLag: any }
# The region and then its nodes renew, each within 2 s, and the commits take some time.
objectives: { recoveryTime: 5s, failedWrites: 0, takeovers: 0 }
steps:
  - jump-clock: { by: 1h }
  - wait: 12s
  - heal: all
  - wait: 5s
  - jump-clock: { by: 1h, backwards: true }
  - wait: 12s
  - heal: all
  - wait: 5s
