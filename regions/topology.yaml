# The cluster: which regions there are, where they listen, and what runs in each. The single source of everything that
# deploys a region: after a change run `meridian region render`, which writes one folder per region beside this file.
# What each key means and which port is whose: docs/reference/topology.md.
name: meridian
basePort: 24000
# Round trips between the regions: what `meridian up` emulates, and what `region render` judges the election time-out by.
wan: wan/aws.yaml

etcd:
  # One voter per region, Raft over the wide area: the election time-out is at least ten times the round trip that any
  # voter needs to reach a majority (186.6 ms among the first three), the heartbeat about one.
  global: { heartbeat: 200ms, election: 2s, quota: 2GiB }
  # Inside one region.
  regional: { heartbeat: 100ms, election: 1s, quota: 2GiB }

# A silent connection is dropped after ping x (pingsOutMax + 1) at the latest.
nats: { ping: 2s, pingsOutMax: 2, payloadMax: 1MiB }

# A new cluster starts with the leases, the clock offset and `moratorium` that are written here. A running one is changed by
# `meridian config set`. The clock offset and `moratorium` here must then follow; the leases need not.
timing:
  regionLease: 9s
  regionRenew: 2s
  nodeLease: 6s
  electionTtl: 5s
  maxClockOffset: 500ms

# Whether regions go on writing while the global tier answers nobody, on promises of every region to take nothing. After a
# change stop the servers of a region together and start them again.
moratorium: false

# Where the leader of the global tier belongs: where a commit costs least in the mean over the demand (mean), where the
# farthest client waits least (worst), or in one region (fixed, with "region"). By cost it moves only for a saving of both
# hysteresis figures that lasted for the hold, and then rests for the cooldown.
leader:
  objective: mean
  hysteresisShare: 0.1
  hysteresis: 5ms
  hold: 30s
  cooldown: 5m

# The order counts: ports follow from it, and a cluster of n regions takes the first n. To deploy on real machines, name the
# `hosts` of each region in place of `address` and `listen`, with the zone and the address of each:
#     hosts:
#       - { name: h1, address: 10.1.0.1, zone: us-east-a }
regions:
  - id: us-east
    displayName: US East (N. Virginia)
    latitude: 39.0438
    longitude: -77.4874
    zones: [us-east-a, us-east-b, us-east-c]
    address: 127.0.0.1
    listen: 127.0.0.1
    voter: true
    etcdMembers: 1
    servers: 1
    nodes: 3
  - id: eu-west
    displayName: EU West (Dublin)
    latitude: 53.3498
    longitude: -6.2603
    zones: [eu-west-a, eu-west-b, eu-west-c]
    address: 127.0.0.1
    listen: 127.0.0.1
    voter: true
    etcdMembers: 1
    servers: 1
    nodes: 3
  - id: ap-southeast
    displayName: Asia Pacific (Singapore)
    latitude: 1.3521
    longitude: 103.8198
    zones: [ap-southeast-a, ap-southeast-b, ap-southeast-c]
    address: 127.0.0.1
    listen: 127.0.0.1
    voter: true
    etcdMembers: 1
    servers: 1
    nodes: 3
  - id: us-west
    displayName: US West (Oregon)
    latitude: 45.8399
    longitude: -119.7006
    zones: [us-west-a, us-west-b, us-west-c]
    address: 127.0.0.1
    listen: 127.0.0.1
    voter: true
    etcdMembers: 1
    servers: 1
    nodes: 3
  - id: ap-northeast
    displayName: Asia Pacific (Tokyo)
    latitude: 35.6895
    longitude: 139.6917
    zones: [ap-northeast-a, ap-northeast-b, ap-northeast-c]
    address: 127.0.0.1
    listen: 127.0.0.1
    voter: true
    etcdMembers: 1
    servers: 1
    nodes: 3
