# Rendered from regions/topology.yaml by `meridian region render`. Changes made here will be overwritten.
# Region eu-west: EU West (Dublin)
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
  region: eu-west
  displayName: EU West (Dublin)
  zones:
    - eu-west-a
    - eu-west-b
    - eu-west-c
  global:
    endpoints:
      - https://127.0.0.1:24100
      - https://127.0.0.1:24000
      - https://127.0.0.1:24200
      - https://127.0.0.1:24300
      - https://127.0.0.1:24400
  regional:
    endpoints:
      - https://127.0.0.1:24110
  nats:
    servers:
      - nats://127.0.0.1:24102
  tls: /etc/meridian/tls/{process}
  hosts: {}
  servers:
    - id: eu-west-s1
      listen: 127.0.0.1:24120
      advertise: 127.0.0.1:24120
      metrics: 127.0.0.1:24128
  nodes:
    - id: eu-west-n1
      zone: eu-west-a
      listen: 127.0.0.1:24140
      advertise: 127.0.0.1:24140
      capacity: 100
      metrics: 127.0.0.1:27140
    - id: eu-west-n2
      zone: eu-west-b
      listen: 127.0.0.1:24141
      advertise: 127.0.0.1:24141
      capacity: 100
      metrics: 127.0.0.1:27141
    - id: eu-west-n3
      zone: eu-west-c
      listen: 127.0.0.1:24142
      advertise: 127.0.0.1:24142
      capacity: 100
      metrics: 127.0.0.1:27142
