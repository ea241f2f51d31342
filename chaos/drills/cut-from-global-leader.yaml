name: cut-from-global-leader
description: >-
  Only the link between a region and the region of the global leader is cut. The region renews its lease through the
  third one, and keeps its range.
policy: { maxLag: any }
# No recoveryTime: clients at one end of the link cannot reach the range at the other end.
objectives: { controlRecoveryTime: 10s, takeovers: 0 }
steps:
  - cut: { from: $global-leader }
  - wait: 20s
  - heal: all
  - until: writes-again
