name: lose-database
description: >-
  A database dies, and its region lives on. After timing.failoverAfter the standbys take its tenants over, and the
  quarantine lists each lost transaction.
# The lag counts until the region gives up its lease.
policy: { maxLag: 2m }
workload: { kind: postgres }
# The node is declared dead 6.4 s after its last renewal, its region then waits 60 s, and a failover takes up to 15 s.
objectives: { recoveryTime: 81.4s, lostWrites: declared, takeovers: 1 }
steps:
  - kill: { process: postgres }
  - until: taken-over
  - until: writes-again
  - heal: all
  - until: standby-again
  - return: $region
