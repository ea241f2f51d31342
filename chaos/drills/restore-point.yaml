name: restore-point
description: >-
  A restore point is created in all databases. Writes wait meanwhile, and none fails.
workload: { kind: postgres, writes: all }
# A restore point may pause writes for 10 s.
objectives: { recoveryTime: 10s, failedWrites: 0, takeovers: 0 }
steps:
  - until: healed
  - restore-point: {}
  - until: healed
