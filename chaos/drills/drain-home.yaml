name: drain-home
description: >-
  The home's region is drained, and gets its ranges back. Writes pause shortly, and none is lost.
region: $home
workload: { kind: postgres, writes: all }
objectives: { recoveryTime: 5s, takeovers: 0 }
steps:
  - until: healed
  - drain: {}
  - until: writes-again
  - wait: 5s
  - return: $region
  - until: healed
