import { MeridianError, RELEASE } from '@meridian/topology'
import { splitHostPort } from '../host.ts'
import { STOP_TIMEOUT_MS } from '../process-spec.ts'
import { BACKUP_SECRETS_FOLDER } from '../backup-places.ts'
import { podFolders } from '../render/postgres-places.ts'
import { livenessOf, probeCommand, readinessOf } from './health-checks.ts'
import type { HealthCheck } from './health-checks.ts'
import { groupLabels, manifestText, secretName } from './kubernetes-objects.ts'
import { IMAGE_USER } from './machine-plan.ts'
import type { MachinePlan } from './machine-plan.ts'
import type { PlannedProcess } from './planned-process.ts'

/** The quota of etcd is 2 GiB by default, and it needs room for a second copy and its log. */
const VOLUME = '20Gi'
/** Above ordinary workloads, below the system's own pods. */
const PRIORITY = 1_000_000

/**
 * A StatefulSet with one pod for each process, on the Kubernetes node that has the label of the machine. A pod is
 * replaced only when somebody deletes it, because replacing all at once would stop the region.
 */
export function kustomizeFiles(plan: MachinePlan): Map<string, string> {
  const { name, configFiles, processes } = plan
  // Their objects, and the secrets of their certificates, would have the same names.
  const twice = plan.topology.regions.find(({ postgres = [] }) =>
    postgres.some(({ agent }) => [agent].flat().length > 1),
  )
  if (twice !== undefined)
    throw new MeridianError(
      'CONFIG_INVALID',
      `kustomize cannot run two agents of one database, as ${twice.id} has: name one host in "agent", or use another format`,
    )
  const kustomization = {
    apiVersion: 'kustomize.config.k8s.io/v1beta1',
    kind: 'Kustomization',
    resources: ['priority.yaml', 'services.yaml', 'processes.yaml'],
    configMapGenerator: [{ name, files: configFiles }],
    images: [{ name: 'meridian', newTag: RELEASE.version }],
  }
  return new Map([
    ['kustomization.yaml', manifestText([kustomization])],
    ['priority.yaml', manifestText([priorityClass(plan)])],
    ['services.yaml', manifestText(processes.map((spec) => service(plan, spec)))],
    ['processes.yaml', manifestText(processes.map((spec) => statefulSet(plan, spec)))],
  ])
}

/** Kubernetes refuses a pod whose class is missing. So each machine brings its own, and removes no other's. */
const priorityName = ({ topology, name }: MachinePlan): string => `meridian-${topology.name}-${name}`

const priorityClass = (plan: MachinePlan): object => ({
  apiVersion: 'scheduling.k8s.io/v1',
  kind: 'PriorityClass',
  metadata: { name: priorityName(plan) },
  value: PRIORITY,
  description: `The pods of ${plan.name} can run on one node only, so other pods make room there.`,
})

/** Kubernetes refuses any change of the selector of a StatefulSet. */
const selectorOf = (name: string) => ({ 'app.kubernetes.io/name': 'meridian', 'app.kubernetes.io/instance': name })

const labelsOf = ({ region }: MachinePlan, { name, role }: PlannedProcess) => ({
  ...selectorOf(name),
  ...groupLabels(role, region),
})

/** Headless, and without the ports on loopback, which no other pod reaches. */
function service(plan: MachinePlan, spec: PlannedProcess): object {
  const ports = Object.entries(spec.ports).flatMap(([name, address]) => {
    const { host, port } = splitHostPort(address)
    return host.startsWith('127.') || host === '::1' ? [] : [{ name, port }]
  })
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: spec.name, labels: labelsOf(plan, spec) },
    // A process that is not ready still answers commands and Prometheus.
    spec: { clusterIP: 'None', publishNotReadyAddresses: true, selector: selectorOf(spec.name), ports },
  }
}

function statefulSet(plan: MachinePlan, spec: PlannedProcess): object {
  const { name: machine, configDir } = plan
  const { name, tls, pool } = spec
  const isServer = spec.role === 'server'
  const labels = labelsOf(plan, spec)
  const container = {
    name: 'process',
    image: 'meridian',
    command: [spec.command, ...spec.args],
    env: Object.entries(spec.env).map(([variable, value]) => ({ name: variable, value })),
    volumeMounts: [
      { name: 'config', mountPath: configDir, readOnly: true },
      { name: 'data', mountPath: '/var/lib/meridian' },
      ...(tls === undefined ? [] : [{ name: 'tls', mountPath: tls, readOnly: true }]),
      ...(pool === undefined
        ? []
        : podFolders(pool).map((mountPath) => ({ name: 'postgres', mountPath, readOnly: true }))),
      ...(isServer ? [{ name: 'backup-places', mountPath: BACKUP_SECRETS_FOLDER, readOnly: true }] : []),
    ],
    resources: resources(plan, spec.role),
    ...probes(spec),
    securityContext: {
      allowPrivilegeEscalation: false,
      readOnlyRootFilesystem: true,
      capabilities: { drop: ['ALL'] },
    },
  }
  return {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name, labels },
    spec: {
      replicas: 1,
      serviceName: name,
      updateStrategy: { type: 'OnDelete' },
      selector: { matchLabels: selectorOf(name) },
      template: {
        metadata: { labels },
        spec: {
          hostNetwork: true,
          dnsPolicy: 'ClusterFirstWithHostNet',
          nodeSelector: { 'meridian/machine': machine },
          priorityClassName: priorityName(plan),
          automountServiceAccountToken: false,
          // A Service named `etcd` would add variables that etcd takes for settings.
          enableServiceLinks: false,
          terminationGracePeriodSeconds: Math.ceil((spec.stopTimeoutMs ?? STOP_TIMEOUT_MS) / 1000),
          securityContext: {
            runAsNonRoot: true,
            runAsUser: IMAGE_USER,
            runAsGroup: IMAGE_USER,
            fsGroup: IMAGE_USER,
            seccompProfile: { type: 'RuntimeDefault' },
          },
          containers: [container],
          volumes: [
            { name: 'config', configMap: { name: machine } },
            ...(tls === undefined ? [] : [{ name: 'tls', secret: { secretName: secretName(name) } }]),
            ...(pool === undefined ? [] : [{ name: 'postgres', secret: { secretName: `meridian-postgres-${pool}` } }]),
            ...(isServer
              ? [{ name: 'backup-places', secret: { secretName: 'meridian-backup-places', optional: true } }]
              : []),
          ],
        },
      },
      volumeClaimTemplates: [
        {
          metadata: { name: 'data' },
          spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: VOLUME } } },
        },
      ],
    },
  }
}

/** CPU has no limit: a throttled process renews its leases late, and loses them. */
function resources({ topology }: MachinePlan, role: PlannedProcess['role']): object {
  const of = (cpu: string, requestMiB: number, limitMiB: number) => ({
    requests: { cpu, memory: `${requestMiB}Mi` },
    limits: { memory: `${limitMiB}Mi` },
  })
  if (role === 'server') return of('250m', 512, 4096)
  if (role === 'node') return of('250m', 512, 8192)
  if (role === 'postgres-agent') return of('100m', 256, 1024)
  if (role === 'postgres-proxy') return of('500m', 256, 2048)
  if (role === 'nats') return of('50m', 128, 1024)
  // etcd maps its database into memory, and a second one while it defragments.
  const { quotaBytes } = topology.etcd[role === 'etcd' ? 'regional' : 'global']
  return of('100m', 256, 1024 + 2 * Math.ceil(quotaBytes / 2 ** 20))
}

/** A process that hangs is started again after a minute, as by the watchdog of systemd. Its start may take longer. */
function probes(spec: PlannedProcess): object {
  const probe = (check: HealthCheck, periodSeconds: number, failureThreshold: number) => ({
    ...handler(check, spec.tls),
    periodSeconds,
    timeoutSeconds: 10,
    failureThreshold,
  })
  const alive = livenessOf(spec)
  return {
    ...(alive === undefined ? {} : { startupProbe: probe(alive, 10, 60), livenessProbe: probe(alive, 20, 3) }),
    readinessProbe: probe(readinessOf(spec), 20, 2),
  }
}

/** The kubelet has no client certificate. */
function handler(check: HealthCheck, tls: string | undefined): object {
  const { host, port, path } = check
  if (path === undefined) return { tcpSocket: { host, port } }
  return tls === undefined ? { httpGet: { host, port, path } } : { exec: { command: probeCommand(check, tls) } }
}
