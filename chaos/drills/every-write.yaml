name: every-write
description: >-
  A region is lost with its PostgreSQL and comes back, under every kind of write: unique values, mixed transactions,
  global rows, advisory locks and a restricted tenant.
policy: { maxLag: 30s }
workload: { kind: postgres, writes: all }
objectives: { lostWrites: declared }
steps:
  - kill: {}
  - until: taken-over
  - until: writes-again
  - heal: all
  - until: standby-again
  - return: $region
