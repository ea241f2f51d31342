import { SANDBOX } from './systemd.ts'

export interface MachineUnit {
  /** The program and arguments of `region up`. */
  readonly command: readonly string[]
  readonly env: Readonly<Record<string, string>>
  /** The folder with the certificates of the processes. It may write only this and `state`. */
  readonly tls: string
  /** The folder of its data, and the owner of that. */
  readonly state: string
  readonly uid: number
  readonly gid: number
}

/** The unit that runs a machine which follows its cluster's topology. */
export function machineUnit({ command, env, tls, state, uid, gid }: MachineUnit): string {
  const variables = Object.entries({ ...env, MERIDIAN_STATE: state, NODE_COMPILE_CACHE: '/var/cache/meridian' })
  return `# Written by "meridian init" or "meridian join". Change it with "systemctl edit".
[Unit]
Description=Meridian
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0

[Service]
Type=exec
User=${uid}
Group=${gid}
${variables.map(([name, value]) => `Environment=${word(`${name}=${value}`)}\n`).join('')}ExecStart=${command.map((each) => word(each).replaceAll('$', '$$$$')).join(' ')}
Restart=always
RestartSec=1
# It stops its own processes in order; etcd last.
KillMode=mixed
TimeoutStopSec=120
ReadWritePaths=${word(state)} ${word(tls)}
CacheDirectory=meridian
LimitNOFILE=65536
OOMScoreAdjust=-500

${SANDBOX.replace('ProtectHome=yes', '# An archive may be unpacked there.\nProtectHome=read-only')}
[Install]
WantedBy=multi-user.target
`
}

/** Quoted as systemd.syntax(7) says. `%` would begin a specifier. */
const word = (text: string): string => JSON.stringify(text).replaceAll('%', '%%')
