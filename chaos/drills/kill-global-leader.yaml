name: kill-global-leader
description: >-
  The etcd member that leads the global tier is killed. The tier commits again after an election, no lease ends, and
  clients notice nothing. A split vote needs a second election, which can miss the objective for the global tier.
region: $global-leader
policy: { maxLag: any }
objectives: { recoveryTime: 2s, controlRecoveryTime: 5s, takeovers: 0 }
steps:
  - kill: { process: voter }
  - until: new-global-leader
  - wait: 12s
  - heal: all
  - wait: 3s
