name: pause-global-leader
description: >-
  The etcd member that leads the global tier is paused for longer than a lease, and wakes up as if it still led.
  Another one leads meanwhile, and clients notice nothing.
region: $global-leader
policy: { maxLag: any }
objectives: { recoveryTime: 2s, controlRecoveryTime: 6s, takeovers: 0 }
steps:
  - pause: { process: voter }
  - until: new-global-leader
  - wait: 12s
  - heal: all
  - wait: 8s
