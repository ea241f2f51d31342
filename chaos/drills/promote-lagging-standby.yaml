name: promote-lagging-standby
description: >-
  A physical standby that lacks the last second replaces the home's database, as in a failover of Patroni. The
  quarantine lists the lost writes, and all copies follow again without a person.
region: $home
workload: { kind: postgres, writes: all }
objectives: { recoveryTime: 15s, lostWrites: declared, takeovers: 0 }
steps:
  - until: healed
  - promote: { lose: 1s }
  - until: healed
