import { dirname } from 'node:path'
import { STOP_TIMEOUT_MS } from '../process-spec.ts'
import { RENDERED_MARK } from '../render.ts'
import { BINARIES, startedBefore } from './machine-plan.ts'
import type { MachinePlan } from './machine-plan.ts'
import type { PlannedProcess } from './planned-process.ts'

const WATCHDOG_S = 60

/** What a process may do. The Debian package has the same for `meridian-region@.service`. */
export const SANDBOX = `CapabilityBoundingSet=
LockPersonality=yes
NoNewPrivileges=yes
PrivateDevices=yes
PrivateTmp=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHome=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectSystem=strict
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
SystemCallArchitectures=native
UMask=0077
`

/** A unit for each process, and a target that starts and stops them together. */
export function systemdFiles(plan: MachinePlan): Map<string, string> {
  const target = `meridian-${plan.name}.target`
  const units = plan.processes.map((spec) => [unitName(spec.name), serviceText(plan, spec, target)] as const)
  return new Map([
    [
      target,
      `# ${RENDERED_MARK}.
[Unit]
Description=Meridian ${plan.name}

[Install]
WantedBy=multi-user.target
`,
    ],
    ...units,
    ...(plan.topology.tls === undefined
      ? []
      : [[keeperUnit(plan), keeperText(plan, plan.topology.tls, target)] as const]),
  ])
}

const unitName = (process: string): string => `meridian-${process}.service`

const keeperUnit = ({ name }: MachinePlan): string => unitName(`${name}-certs`)

/** It runs only on a machine that has enrolled. The processes start after its first round, or after a minute without success. */
function keeperText({ name, region, processes }: MachinePlan, tls: string, target: string): string {
  const host = name === region ? [] : ['--host', name.slice(region.length + 1)]
  const places = ['--state', '/var/lib/meridian', '--topology', '/etc/meridian/topology.yaml']
  const keep = [BINARIES.node, BINARIES.main, 'certs', 'keep', region, ...host, ...places].join(' ')
  return `# ${RENDERED_MARK}.
[Unit]
Description=Meridian certificates of ${name}
ConditionPathExists=/var/lib/meridian/certs/machines.json
Wants=network-online.target
After=network-online.target
Before=${processes.map((spec) => unitName(spec.name)).join(' ')}
PartOf=${target}
StartLimitIntervalSec=0

[Service]
Type=exec
User=meridian
Group=meridian
ExecStartPre=-${keep} --once
ExecStart=${keep}
TimeoutStartSec=60
Restart=always
RestartSec=1
StateDirectory=meridian
StateDirectoryMode=0750
ReadWritePaths=-${dirname(`${tls.split('{process}')[0]}_`)}

${SANDBOX}
[Install]
WantedBy=${target}
`
}

function serviceText({ dataDir, processes }: MachinePlan, spec: PlannedProcess, target: string): string {
  const isOurs = spec.ports.monitoring !== undefined
  const { finalExits = [] } = spec
  const before = startedBefore(spec, processes).map(unitName)
  const environment = Object.entries({
    ...spec.env,
    ...(isOurs ? { NODE_COMPILE_CACHE: '/var/cache/meridian' } : {}),
  })
  return `# ${RENDERED_MARK}.
[Unit]
Description=Meridian ${spec.name}
Wants=network-online.target
After=${['network-online.target', ...before].join(' ')}
PartOf=${target}
# It is started again however often it ends: what it needs may come back at any time.
StartLimitIntervalSec=0

[Service]
Type=exec
User=meridian
Group=meridian
WorkingDirectory=${dataDir}
${environment.map(([name, value]) => `Environment=${escaped(`${name}=${value}`)}\n`).join('')}ExecStart=${[spec.command, ...spec.args].map(escaped).join(' ')}
Restart=always
RestartSec=1
${finalExits.length === 0 ? '' : `RestartPreventExitStatus=${finalExits.join(' ')}\n`}TimeoutStopSec=${(spec.stopTimeoutMs ?? STOP_TIMEOUT_MS) / 1000}
${isOurs ? `WatchdogSec=${WATCHDOG_S}\n# The process runs systemd-notify.\nNotifyAccess=all\n` : ''}StateDirectory=${withParents(dataDir.slice('/var/lib/'.length)).join(' ')}
StateDirectoryMode=0750
CacheDirectory=meridian
LimitNOFILE=65536
TasksMax=4096
OOMScoreAdjust=-500

${SANDBOX}
[Install]
WantedBy=${target}
`
}

/** `a/b/c` -> `a`, `a/b`, `a/b/c`: systemd gives only those that it is told to the user. */
const withParents = (path: string): string[] =>
  path.split('/').map((_, depth, parts) => parts.slice(0, depth + 1).join('/'))

/** In units, `%` begins a specifier and `$` a variable. */
const escaped = (text: string): string => text.replaceAll('%', '%%').replaceAll('$', '$$$$')
