name: kill-region
description: Every process of a region is killed. It starts again when its standbys serve its ranges.
objectives: { lostWrites: declared, takeovers: 1 }
steps:
  - kill: { for: 1h }
  - until: taken-over
  - until: new-leader
  - until: writes-again
  - heal: all
  - until: standby-again
