name: lose-nats
description: >-
  NATS is killed in every region, and then a range is transferred. Clients find the new owner without the feed.
policy: { maxLag: any }
# 2 s for the transfer. Then a server polls the other region, and a router its server: each waits 3 s, and fetches for
# 1 s.
objectives: { recoveryTime: 10s, failedWrites: 0, takeovers: 0 }
steps:
  - kill: { process: nats }
  - kill: { region: $heir, process: nats }
  - kill: { region: $third, process: nats }
  - wait: 8s
  - transfer: {}
  - wait: 5s
  - heal: all
  - wait: 5s
