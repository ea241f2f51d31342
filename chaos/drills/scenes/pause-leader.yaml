name: pause-leader
description: The node that leads shards is paused. It continues when others serve them.
objectives: { takeovers: 0 }
steps:
  - pause: { process: leader }
  - until: new-leader
  - until: writes-again
  - heal: all
