name: lose-global-majority
description: >-
  Two of the three voters of the global tier are killed. All regions stop writing when their leases end, and go on
  without a takeover or a lost write when the voters return.
region: $global-leader
policy: { maxLag: any }
# The voters stay away for 10 s after the writes stop. Then they start and elect a leader.
objectives: { recoveryTime: 30s, takeovers: 0 }
steps:
  - kill: { process: voter }
  - kill: { region: $heir, process: voter }
  - until: writes-stop
  - wait: 10s
  - heal: all
  - until: writes-again
  - wait: 12s
