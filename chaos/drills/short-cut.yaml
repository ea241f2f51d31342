name: short-cut
description: >-
  With the default policy, a region is cut off for longer than its lease, and nobody acts. It keeps its tenants, and no
  acknowledged write is lost.
workload: { kind: postgres, writes: all }
# The cut lasts for 15 s. Clients of other regions then connect again.
objectives: { recoveryTime: 25s, lostWrites: 0 }
steps:
  - until: healed
  - cut: { for: 15s }
  - until: healed
