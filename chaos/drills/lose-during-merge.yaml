name: lose-during-merge
description: >-
  A region is lost after the global tier has committed a merge of its range, and before the region has carried it out.
  The standby takes over every key.
policy: { maxLag: any }
objectives: { recoveryTime: 15s, lostWrites: declared, takeovers: 1 }
steps:
  - split: {}
  - wait: 3s
  # Without its store, the region cannot finish the operation.
  - pause: { process: etcd }
  - merge: {}
  - kill: {}
  - until: taken-over
  - until: writes-again
  - wait: 3s
  - heal: all
  - until: standby-again
