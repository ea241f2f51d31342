name: cut-region
description: >-
  A region is cut off from all others, and keeps running. It stops writing before its standby takes over, and lists
  the lost writes when the link is back.
policy: { maxLag: 30s }
workload: { kind: auto }
objectives: { recoveryTime: 15s, lostWrites: declared, takeovers: 1 }
steps:
  - cut: {}
  - until: taken-over
  - until: writes-again
  - wait: 3s
  - heal: all
  - until: standby-again
  - return: $region
