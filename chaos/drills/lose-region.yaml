name: lose-region
description: A region is lost. Its standbys take over, and it gets its ranges back when it returns.
# The region under test. In a lab, $follower is one without the global leader.
region: $follower
# A lab gets this policy. Your own cluster keeps its policy, which must allow an automatic takeover.
policy: { maxLag: 30s }
workload: { kind: auto, rate: 27, from: all }
objectives:
  recoveryTime: 20s
  lostWrites: declared
stopIf:
  - unavailable: { outside: $region, for: 20s }
steps:
  # In a lab, all its processes are killed. On a deployment it goes silent, and no write is lost.
  - lose: { region: $region, for: 2m }
  - until: taken-over
  - until: writes-again
  - heal: all
  - until: standby-again
  - return: $region
