# The region of the topology that this release runs. A namespace holds one region.
region: ''
# The whole cluster, equal in all regions: docs/reference/topology.md.
# For more proxies, set `kubernetes.proxies` of a region. A pod that `kubectl scale` adds cannot start.
topology: {}

image:
  # Required: where you have pushed the image of `meridian bundle`.
  repository: ''
  # Default: the version of the chart.
  tag: ''
  pullPolicy: IfNotPresent
  pullSecrets: []

# The Secret with root.crt and the region's CAs.
caSecret: meridian-ca

# Upgrade although the cluster is not healthy. Set it for one upgrade only.
repair: false

services:
  # One for each voter, server and agent. Other regions call them as POD.DOMAIN.
  regions:
    type: ClusterIP
    annotations: {}
  # One for each node pool: meridian-POOL-proxy, port 5432.
  applications:
    type: ClusterIP
    annotations: {}

# Of voters, etcd members and servers. Kubernetes lets no upgrade change it.
storage:
  size: 10Gi
  className: ''

# CPU has no limit, because a throttled process loses its leases.
resources:
  voter: { requests: { cpu: 100m, memory: 256Mi }, limits: { memory: 4Gi } }
  etcd: { requests: { cpu: 100m, memory: 256Mi }, limits: { memory: 4Gi } }
  server: { requests: { cpu: 250m, memory: 512Mi }, limits: { memory: 4Gi } }
  nats: { requests: { cpu: 50m, memory: 128Mi }, limits: { memory: 1Gi } }
  agent: { requests: { cpu: 100m, memory: 256Mi }, limits: { memory: 1Gi } }
  proxy: { requests: { cpu: 250m, memory: 256Mi }, limits: { memory: 2Gi } }
  keeper: { requests: { cpu: 20m, memory: 64Mi }, limits: { memory: 256Mi } }
  gate: { requests: { cpu: 100m, memory: 128Mi }, limits: { memory: 1Gi } }

# The pods of a StatefulSet spread over zones and nodes. DoNotSchedule insists on that.
spread: ScheduleAnyway
nodeSelector: {}
tolerations: []
priorityClassName: ''
podAnnotations: {}

# Each list has the peers of a NetworkPolicy. An empty one admits everybody to these ports.
# All other ports are open only to the pods of this release.
networkPolicy:
  enabled: true
  # Other regions, commands and the console.
  regions: []
  applications: []
  monitoring: []

# For the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
  # Has the three files of `meridian certs issue --client prometheus`.
  tlsSecret: meridian-prometheus
