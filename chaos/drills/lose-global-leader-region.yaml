name: lose-global-leader-region
description: >-
  The region that holds the global leader is lost. The others elect a leader and then take its ranges over, but none
  of each other's.
region: $global-leader
policy: { maxLag: 30s }
workload: { kind: auto }
# The 15 s of a failover, and 8 s for the elections before it.
objectives: { recoveryTime: 23s, lostWrites: declared, takeovers: 1 }
steps:
  - kill: {}
  - until: new-global-leader
  - until: taken-over
  - until: writes-again
  - wait: 3s
  - heal: all
  - until: standby-again
