name: lose-transfer-target
description: >-
  The nodes of the target die during a transfer. The transfer aborts, and the source keeps the range and goes on
  writing.
policy: { maxLag: any }
# The target's own range has no nodes meanwhile. All others must take writes.
stopIf:
  - unavailable: { outside: $heir, for: 5s }
objectives: { takeovers: 0 }
steps:
  # The target cannot finish before it dies.
  - pause: { region: $heir, process: node }
  - transfer: { until: begun }
  - kill: { region: $heir, process: node }
  # A transfer without progress aborts after 30 s.
  - wait: 35s
  - heal: all
  - until: operations-ended
  - until: writes-again
