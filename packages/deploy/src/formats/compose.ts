import { RELEASE } from '@meridian/topology'
import { BACKUP_SECRETS_FOLDER } from '../backup-places.ts'
import { STOP_TIMEOUT_MS } from '../process-spec.ts'
import { RENDERED_MARK } from '../render.ts'
import { secretsFolder } from '../render/postgres-places.ts'
import { yamlText } from '../yaml-text.ts'
import { probeCommand, readinessOf } from './health-checks.ts'
import { startedBefore } from './machine-plan.ts'
import type { MachinePlan } from './machine-plan.ts'

/** One Compose project for each machine. Its processes use the network of the machine, so ports and addresses stay. */
export function composeFiles({ name, configDir, processes }: MachinePlan): Map<string, string> {
  const services = processes.map((spec) => {
    const before = startedBefore(spec, processes)
    const { tls, pool } = spec
    const backups = spec.role === 'server' ? BACKUP_SECRETS_FOLDER : []
    const secrets = [tls ?? [], backups, pool === undefined ? [] : secretsFolder(pool)].flat()
    const service = {
      image: `\${MERIDIAN_IMAGE:-meridian:${RELEASE.version}}`,
      network_mode: 'host',
      entrypoint: [spec.command, ...spec.args],
      environment: spec.env,
      ...(before.length === 0 ? {} : { depends_on: before }),
      restart: 'always',
      // No service waits for another to be healthy: an etcd member is not until other machines have started theirs.
      healthcheck: {
        test: ['CMD', ...probeCommand(readinessOf(spec), tls)],
        interval: '20s',
        timeout: '10s',
        retries: 3,
        start_period: '2m',
      },
      stop_grace_period: `${(spec.stopTimeoutMs ?? STOP_TIMEOUT_MS) / 1000}s`,
      volumes: [`.:${configDir}:ro`, 'data:/var/lib/meridian', ...secrets.map((folder) => `${folder}:${folder}:ro`)],
      read_only: true,
      tmpfs: ['/tmp'],
      cap_drop: ['ALL'],
      security_opt: ['no-new-privileges:true'],
      ulimits: { nofile: 65_536 },
    }
    return [spec.name, service] as const
  })
  const project = { name: `meridian-${name}`, services: Object.fromEntries(services), volumes: { data: {} } }
  return new Map([['compose.yaml', `# ${RENDERED_MARK}.\n${yamlText(project)}`]])
}
