name: stop-server
description: >-
  A region's servers are stopped with SIGTERM for longer than their usual lease. Writes go on, and nothing is taken
  over.
policy: { maxLag: 30s }
workload: { kind: postgres, writes: all }
objectives: { recoveryTime: 5s, failedWrites: 0 }
steps:
  - until: healed
  - stop: { process: server, for: 15s }
  - until: healed
