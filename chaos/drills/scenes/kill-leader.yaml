name: kill-leader
description: The node that leads shards is killed. It starts again when others serve them.
objectives: { takeovers: 0 }
steps:
  - kill: { process: leader }
  - until: new-leader
  - until: writes-again
  - heal: all
  - until: standby-again
