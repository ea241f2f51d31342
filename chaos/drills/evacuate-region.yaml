name: evacuate-region
description: All ranges leave a region by planned transfers, and come back. Writes pause shortly, and none is lost.
workload: { kind: auto }
objectives: { recoveryTime: 5s, takeovers: 0 }
steps:
  - wait: 5s
  - evacuate: {}
  - until: writes-again
  - wait: 5s
  - return: $region
  - until: writes-again
