name: cut-region-in
description: >-
  The others hear a region, but it hears nothing. It stops writing, and must not keep its ranges by renewals whose
  answers it never gets.
policy: { maxLag: 30s }
workload: { kind: auto }
# Renewals may still arrive for one lease of 9 s. The 15 s of a failover follow.
objectives: { recoveryTime: 24s, lostWrites: declared, takeovers: 1 }
steps:
  - cut: { direction: in }
  - until: taken-over
  - until: writes-again
  - wait: 3s
  - heal: all
  - until: standby-again
