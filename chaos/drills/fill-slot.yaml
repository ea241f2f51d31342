name: fill-slot
description: >-
  The replication slots of a database reach their limit, and lose their WAL. The owner goes on writing. Its standbys
  copy again, and an evacuation to them then loses nothing.
workload: { kind: postgres }
# Only the transfers may pause writes: the limit is that of evacuate-region.
objectives: { recoveryTime: 5s, takeovers: 0 }
steps:
  - fill-slot: {}
  - heal: all
  - until: writes-again
  - until: copies-follow
  - evacuate: {}
  - until: writes-again
  - return: $region
