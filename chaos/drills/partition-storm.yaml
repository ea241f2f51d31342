name: partition-storm
description: >-
  All regions are cut off from each other for longer than every lease, and all reconnect at the same moment. Nothing
  is taken over, and no write is lost.
policy: { maxLag: any }
objectives: { recoveryTime: 45s, takeovers: 0 }
steps:
  - cut: {}
  - cut: { region: $heir }
  - until: writes-stop
  - wait: 15s
  - heal: all
  - until: writes-again
  - wait: 12s
