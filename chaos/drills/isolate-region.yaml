name: isolate-region
description: >-
  The servers and nodes of a region drop the traffic of other regions. Its own clients write until its lease ends, and
  the quarantine lists these writes afterwards. On a deployment it needs --accept-loss.
policy: { maxLag: 30s }
workload: { kind: auto }
objectives: { recoveryTime: 20s, lostWrites: declared, takeovers: 1 }
stopIf:
  - unavailable: { outside: $region, for: 20s }
steps:
  - wait: 5s
  - isolate: { for: 2m }
  - until: taken-over
  - until: writes-again
  - wait: 3s
  - heal: all
  - until: standby-again
  - return: $region
