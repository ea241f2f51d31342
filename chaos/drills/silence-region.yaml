name: silence-region
description: >-
  A region lets its standbys catch up, and then goes silent. The others detect that and take over, as after a real
  loss. No acknowledged write is lost.
policy: { maxLag: 30s }
workload: { kind: auto }
objectives: { recoveryTime: 20s, takeovers: 1 }
stopIf:
  - unavailable: { outside: $region, for: 20s }
steps:
  - wait: 5s
  - silence: { for: 2m }
  - until: taken-over
  - until: writes-again
  - wait: 3s
  - heal: all
  - until: standby-again
  - return: $region
