# Rendered from regions/topology.yaml by `meridian region render`. Changes made here will be overwritten.
# Region us-west: US West (Oregon)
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
  region: us-west
  displayName: US West (Oregon)
  zones:
    - us-west-a
    - us-west-b
    - us-west-c
  global:
    endpoints:
      - https://127.0.0.1:24300
      - https://127.0.0.1:24000
      - https://127.0.0.1:24100
      - https://127.0.0.1:24200
      - https://127.0.0.1:24400
  regional:
    endpoints:
      - https://127.0.0.1:24310
  nats:
    servers:
      - nats://127.0.0.1:24302
  tls: /etc/meridian/tls/{process}
  hosts: {}
  servers:
    - id: us-west-s1
      listen: 127.0.0.1:24320
      advertise: 127.0.0.1:24320
      metrics: 127.0.0.1:24328
  nodes:
    - id: us-west-n1
      zone: us-west-a
      listen: 127.0.0.1:24340
      advertise: 127.0.0.1:24340
      capacity: 100
      metrics: 127.0.0.1:27340
    - id: us-west-n2
      zone: us-west-b
      listen: 127.0.0.1:24341
      advertise: 127.0.0.1:24341
      capacity: 100
      metrics: 127.0.0.1:27341
    - id: us-west-n3
      zone: us-west-c
      listen: 127.0.0.1:24342
      advertise: 127.0.0.1:24342
      capacity: 100
      metrics: 127.0.0.1:27342
