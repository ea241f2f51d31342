name: promote-standby
description: >-
  A physical standby replaces the home's database, as in a switchover of Patroni, and then one replaces another
  region's. No write is lost, and all copies follow again.
region: $home
workload: { kind: postgres, writes: all }
objectives: { recoveryTime: 15s, takeovers: 0 }
steps:
  - until: healed
  - promote: {}
  - until: healed
  - promote: { region: $heir }
  - until: healed
