name: migrate
description: >-
  A migration adds a column in all databases. Writes wait meanwhile, and none fails.
workload: { kind: postgres, writes: all }
# A migration may pause writes for 10 s.
objectives: { recoveryTime: 10s, failedWrites: 0, takeovers: 0 }
steps:
  - until: healed
  - migrate: {}
  - until: healed
