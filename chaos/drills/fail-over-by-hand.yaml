name: fail-over-by-hand
description: >-
  A region is lost, and only a person may take its ranges over, as by default. The drill runs region failover, which
  waits until the region's budget has ended.
# A lab gets a short budget. Your own cluster keeps its budget, which is 5 minutes by default.
policy: { failover: manual, budget: 20s }
workload: { kind: auto }
# No recoveryTime: writes pause for the budget.
objectives: { lostWrites: accepted, takeovers: 1 }
steps:
  - lose: { for: 15m }
  - until: writes-stop
  - fail-over: { repeat: true }
  - until: writes-again
  - heal: all
  - until: standby-again
  - return: $region
