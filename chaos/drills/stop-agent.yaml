name: stop-agent
description: >-
  A region's only agent is stopped with SIGTERM for longer than its usual lease. The plain writes of its tenants go
  on.
policy: { maxLag: 30s }
workload: { kind: postgres, writes: all }
objectives: { recoveryTime: 5s, failedWrites: 0, takeovers: 0 }
steps:
  - until: healed
  - stop: { process: agent, for: 15s }
  - until: healed
