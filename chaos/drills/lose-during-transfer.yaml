name: lose-during-transfer
description: >-
  The source of a transfer is lost while the range is frozen. The transfer commits or aborts, and one region goes on
  with the range.
policy: { maxLag: any }
# A freeze ends after 10 s. The 15 s of a failover follow.
objectives: { recoveryTime: 25s, lostWrites: declared, takeovers: 1 }
steps:
  # The freeze lasts for several round trips, so that the loss falls inside it.
  - delay: { by: 600ms }
  - transfer: { until: frozen }
  - kill: {}
  - until: writes-again
  - wait: 3s
  - heal: all
  - until: standby-again
  - until: operations-ended
