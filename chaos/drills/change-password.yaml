name: change-password
description: >-
  The application's role gets a new password at the home. All databases and proxies accept it within seconds.
workload: { kind: postgres, writes: all }
objectives: { recoveryTime: 5s, takeovers: 0 }
steps:
  - until: healed
  - change-password: {}
  - until: healed
