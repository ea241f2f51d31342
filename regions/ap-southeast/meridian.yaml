# Rendered from regions/topology.yaml by `meridian region render`. Changes made here will be overwritten.
# Region ap-southeast: Asia Pacific (Singapore)
# Settings that must be equal in all regions.
shared:
  timing:
    regionLease: 9s
    regionRenew: 2s
    nodeLease: 6s
    electionTtl: 5s
    maxClockOffset: 500ms
  moratorium: false
  leader:
    objective: mean
    hysteresisShare: 0.1
    hysteresis: 5ms
    hold: 30s
    cooldown: 5m
  regions:
    - id: us-east
      displayName: US East (N. Virginia)
      servers:
        - 127.0.0.1:24020
    - id: eu-west
      displayName: EU West (Dublin)
      servers:
        - 127.0.0.1:24120
    - id: ap-southeast
      displayName: Asia Pacific (Singapore)
      servers:
        - 127.0.0.1:24220
    - id: us-west
      displayName: US West (Oregon)
      servers:
        - 127.0.0.1:24320
    - id: ap-northeast
      displayName: Asia Pacific (Tokyo)
      servers:
        - 127.0.0.1:24420

# Settings of this region.
local:
  region: ap-southeast
  displayName: Asia Pacific (Singapore)
  zones:
    - ap-southeast-a
    - ap-southeast-b
    - ap-southeast-c
  global:
    endpoints:
      - https://127.0.0.1:24200
      - https://127.0.0.1:24000
      - https://127.0.0.1:24100
      - https://127.0.0.1:24300
      - https://127.0.0.1:24400
  regional:
    endpoints:
      - https://127.0.0.1:24210
  nats:
    servers:
      - nats://127.0.0.1:24202
  tls: /etc/meridian/tls/{process}
  hosts: {}
  servers:
    - id: ap-southeast-s1
      listen: 127.0.0.1:24220
      advertise: 127.0.0.1:24220
      metrics: 127.0.0.1:24228
  nodes:
    - id: ap-southeast-n1
      zone: ap-southeast-a
      listen: 127.0.0.1:24240
      advertise: 127.0.0.1:24240
      capacity: 100
      metrics: 127.0.0.1:27240
    - id: ap-southeast-n2
      zone: ap-southeast-b
      listen: 127.0.0.1:24241
      advertise: 127.0.0.1:24241
      capacity: 100
      metrics: 127.0.0.1:27241
    - id: ap-southeast-n3
      zone: ap-southeast-c
      listen: 127.0.0.1:24242
      advertise: 127.0.0.1:24242
      capacity: 100
      metrics: 127.0.0.1:27242
