name: halt-migration
description: >-
  A migration halts at a long transaction, with a new column in all databases but one. Writes go on. Then a region is
  lost, and the database without the column takes over. The rollback leaves the tables as they were.
policy: { maxLag: 30s }
workload: { kind: postgres }
# A halted rollout does not delay a takeover, so these are the 15 s of a failover.
objectives: { recoveryTime: 15s, lostWrites: declared, takeovers: 1 }
steps:
  - halt-migration: { region: $heir }
  - until: writes-again
  - kill: {}
  - until: taken-over
  - until: writes-again
  - heal: all
  - until: standby-again
  - return: $region
