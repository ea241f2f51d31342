name: lose-region-postgres
description: >-
  A region is lost with its PostgreSQL. The standby takes its tenants over, the sum of the accounts holds, and the
  quarantine lists each lost transaction.
policy: { maxLag: 30s }
workload: { kind: postgres }
objectives: { recoveryTime: 15s, lostWrites: declared, takeovers: 1 }
steps:
  - kill: {}
  - until: taken-over
  - until: writes-again
  - wait: 3s
  - heal: all
  - until: standby-again
  - return: $region
