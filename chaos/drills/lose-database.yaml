name: lose-database
description: >-
  A database dies, and its region lives on. After timing.failoverAfter the standbys take its tenants over, and the
  quarantine lists each lost transaction.
workload: { kind: postgres }
# The node lease of 6 s, the 60 s that a region then waits for its database, and the 15 s of a failover.
objectives: { recoveryTime: 81s, lostWrites: declared, takeovers: 1 }
steps:
  - kill: { process: postgres }
  - until: taken-over
  - until: writes-again
  - heal: all
  - until: standby-again
  - return: $region
