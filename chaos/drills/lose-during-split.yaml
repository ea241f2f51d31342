name: lose-during-split
description: >-
  A region is lost after the global tier has committed a split of its range, and before the region has carried it out.
  The standby takes over every key.
policy: { maxLag: any }
objectives: { recoveryTime: 15s, lostWrites: declared, takeovers: 1 }
steps:
  # Without its store, the region cannot finish the operation.
  - pause: { process: etcd }
  - split: {}
  - kill: {}
  - until: taken-over
  - until: writes-again
  - wait: 3s
  - heal: all
  - until: standby-again
