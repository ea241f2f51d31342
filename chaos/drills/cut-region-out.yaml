name: cut-region-out
description: >-
  A region hears the others, but nobody hears it. It stops writing before its standby takes over.
policy: { maxLag: 30s }
workload: { kind: auto }
objectives: { recoveryTime: 15s, lostWrites: declared, takeovers: 1 }
steps:
  - cut: { direction: out }
  - until: taken-over
  - until: writes-again
  - wait: 3s
  - heal: all
  - until: standby-again
