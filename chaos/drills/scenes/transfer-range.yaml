name: transfer-range
description: A range moves to its standby under load.
objectives: { failedWrites: 0, takeovers: 0 }
steps:
  - transfer: {}
  - until: writes-again
