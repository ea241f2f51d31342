# Rendered from regions/topology.yaml by `meridian region render`. Changes made here will be overwritten.
# Region ap-northeast: Asia Pacific (Tokyo)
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
  region: ap-northeast
  displayName: Asia Pacific (Tokyo)
  zones:
    - ap-northeast-a
    - ap-northeast-b
    - ap-northeast-c
  global:
    endpoints:
      - https://127.0.0.1:24400
      - https://127.0.0.1:24000
      - https://127.0.0.1:24100
      - https://127.0.0.1:24200
      - https://127.0.0.1:24300
  regional:
    endpoints:
      - https://127.0.0.1:24410
  nats:
    servers:
      - nats://127.0.0.1:24402
  tls: /etc/meridian/tls/{process}
  hosts: {}
  servers:
    - id: ap-northeast-s1
      listen: 127.0.0.1:24420
      advertise: 127.0.0.1:24420
      metrics: 127.0.0.1:24428
  nodes:
    - id: ap-northeast-n1
      zone: ap-northeast-a
      listen: 127.0.0.1:24440
      advertise: 127.0.0.1:24440
      capacity: 100
      metrics: 127.0.0.1:27440
    - id: ap-northeast-n2
      zone: ap-northeast-b
      listen: 127.0.0.1:24441
      advertise: 127.0.0.1:24441
      capacity: 100
      metrics: 127.0.0.1:27441
    - id: ap-northeast-n3
      zone: ap-northeast-c
      listen: 127.0.0.1:24442
      advertise: 127.0.0.1:24442
      capacity: 100
      metrics: 127.0.0.1:27442
