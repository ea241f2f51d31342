name: flap-region
description: >-
  The links of a region are cut and healed in turn, for 2 s each. Only one region at a time writes to its range, and
  all clients write again when the links stay whole.
policy: { maxLag: 30s }
workload: { kind: auto }
# No limit on takeovers: the region may lose its lease again after it has lost its ranges, and that counts as one.
objectives: { lostWrites: declared }
steps:
  - flap: { every: 2s }
  - wait: 35s
  - heal: all
  - until: writes-again
  - until: standby-again
