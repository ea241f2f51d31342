name: move-home
description: >-
  The home moves twice. Writes pause shortly, none is lost, and no unique value is accepted twice.
workload: { kind: postgres, writes: all }
objectives: { recoveryTime: 5s, takeovers: 0 }
steps:
  - until: healed
  - move-home: {}
  - until: healed
  - move-home: {}
  - until: healed
