# Rendered from regions/topology.yaml by `meridian region render`. Changes made here will be overwritten.
# Region us-east: US East (N. Virginia)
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
  region: us-east
  displayName: US East (N. Virginia)
  zones:
    - us-east-a
    - us-east-b
    - us-east-c
  global:
    endpoints:
      - https://127.0.0.1:24000
      - https://127.0.0.1:24100
      - https://127.0.0.1:24200
      - https://127.0.0.1:24300
      - https://127.0.0.1:24400
  regional:
    endpoints:
      - https://127.0.0.1:24010
  nats:
    servers:
      - nats://127.0.0.1:24002
  tls: /etc/meridian/tls/{process}
  hosts: {}
  servers:
    - id: us-east-s1
      listen: 127.0.0.1:24020
      advertise: 127.0.0.1:24020
      metrics: 127.0.0.1:24028
  nodes:
    - id: us-east-n1
      zone: us-east-a
      listen: 127.0.0.1:24040
      advertise: 127.0.0.1:24040
      capacity: 100
      metrics: 127.0.0.1:27040
    - id: us-east-n2
      zone: us-east-b
      listen: 127.0.0.1:24041
      advertise: 127.0.0.1:24041
      capacity: 100
      metrics: 127.0.0.1:27041
    - id: us-east-n3
      zone: us-east-c
      listen: 127.0.0.1:24042
      advertise: 127.0.0.1:24042
      capacity: 100
      metrics: 127.0.0.1:27042
