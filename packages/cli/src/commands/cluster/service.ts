// Starts the service, `meridian region up`, which runs all of Meridian's processes on this machine. `init`, `join` and `machine
// restore` use this. As root under systemd, it installs a unit. Otherwise it starts a detached background process. The service
// locks its data folder, and the holder of that lock shows whether it runs.
import { execFile, spawn } from 'node:child_process'
import { closeSync, existsSync } from 'node:fs'
import { isAbsolute, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import {
  lockHolder,
  logTail,
  MACHINE_UNIT_FILE as UNIT_FILE,
  machineUnit,
  openLog,
  replaceFile,
} from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import { pollUntil } from '@meridian/loop'
import { parseAddress } from '@meridian/postgres'
import { MeridianError, messageOf } from '@meridian/topology'
import { regionData, STATE } from '../../paths.ts'
import type { CommandContext } from '../../program/program.ts'
import { foldersOf, storedTopology } from './folders.ts'
import { asStateOwner, stateOwner } from './this-machine.ts'
import type { ThisMachine } from './this-machine.ts'
import { tryUnitSandbox } from './unit-sandbox.ts'

export const UNIT = 'meridian-machine.service'
const LOG_FILE = join(STATE, 'region-up.log')
const START_MS_MAX = 120_000
/** The paths that the script `./meridian` has found. A unit gets these variables, and no others of the shell. */
const LAUNCHER_VARIABLES = /^MERIDIAN_(HOME|ETCD|ETCDCTL|ETCDUTL|NATS_SERVER)$/

/** `region up`, running apart from this command. */
export interface Service {
  /** Aborted, with the reason, if it ends while this command runs. */
  readonly ended: AbortSignal
  readonly json: { readonly pid: number; readonly unit: string | null; readonly log: string | null }
  readonly lines: readonly string[]
}

/** What the machine will run: `main` is Meridian's entry script, and the topology lists the regions, machines and databases. */
interface Planned {
  readonly main: string
  readonly topology: Topology
  /** Whether the service will be running already when the plan reaches {@link startService}. */
  readonly isRunning: boolean
}

/** Whether systemd runs this machine, by the test of sd_booted(3). */
export const hasSystemd = (): boolean => existsSync('/run/systemd/system')
const installsUnit = (): boolean => hasSystemd() && process.geteuid?.() === 0

/** The process id of the service, if it runs. It then stores the topology and renews the certificates by itself. */
export const runningService = ({ region, host }: ThisMachine): Promise<number | undefined> =>
  lockHolder(regionData(region, host))

export const isServiceRunning = async (machine: ThisMachine): Promise<boolean> =>
  (await runningService(machine)) !== undefined

/**
 * Returns the line that describes {@link startService} in the plan that the user confirms. The unit is written again each time,
 * so that it starts the same installation of Meridian as the one that runs this command.
 *
 * @throws MeridianError INVALID_ARGUMENT if the unit could not reach a program or a file
 */
export async function describeService(machine: ThisMachine, planned: Planned): Promise<string> {
  if (!installsUnit()) {
    if (planned.isRunning) return 'leave the processes of this machine running'
    const why = hasSystemd() ? 'only root can install a unit' : 'systemd does not run here'
    return `start "meridian region up" in the background, because ${why}`
  }
  const step = planned.isRunning
    ? `write ${UNIT_FILE} for this installation, without a restart`
    : `install and start ${UNIT_FILE}`
  if (await tryUnit(machine, planned)) return step
  return `${step} (systemd-run fails here, so it is not known whether the unit can read its files)`
}

/** Checks that the unit's sandbox can reach the programs and certificates. Returns false if that could not be tried. */
function tryUnit({ region }: ThisMachine, planned: Planned): Promise<boolean> {
  const { regions } = planned.topology
  // A pool is the databases, one in each region, that serve the same tenants. This machine's processes connect to all databases
  // of their region's pools, so they need the TLS files of all those URLs.
  const pools = new Set(regions.find(({ id }) => id === region)?.postgres?.map(({ pool }) => pool))
  const certificates = regions
    .flatMap(({ postgres = [] }) => postgres.filter(({ pool }) => pools.has(pool)))
    .map(({ url }) => parseAddress(url))
    .flatMap(({ sslrootcert, sslcert, sslkey }) => [sslrootcert, sslcert, sslkey])
  const present = (paths: readonly (string | undefined)[]): string[] =>
    paths.flatMap((path) => (path !== undefined && isAbsolute(path) && existsSync(path) ? path : []))
  return tryUnitSandbox({
    owner: stateOwner(),
    programs: present([process.execPath, process.env['MERIDIAN_ETCD'], process.env['MERIDIAN_NATS_SERVER']]),
    files: present([planned.main, ...certificates]),
    state: resolve(STATE),
  })
}

/**
 * Starts `region up` unless it runs, and waits until it holds its data folder.
 *
 * @param main the path of Meridian's entry script
 * @throws MeridianError UNAVAILABLE
 */
export async function startService(context: CommandContext, machine: ThisMachine, main: string): Promise<Service> {
  const holder = (): Promise<number | undefined> => runningService(machine)
  const command = [process.execPath, main, 'region', 'up']
  const ended = new AbortController()
  // If root has installed the unit earlier, another user only waits for it, and starts no second service.
  const isUnit = installsUnit() || (hasSystemd() && existsSync(UNIT_FILE))
  const isRunning = (await holder()) !== undefined
  if (installsUnit()) await installUnit(command)
  else if (!isUnit && !isRunning) {
    // Without systemd, `--respawn` restarts the service after a crash. The callback runs if the new process exits.
    await inBackground([...command, '--respawn'], async () => {
      // That exit is no failure if another service holds the lock. An earlier, killed command may just have started one.
      if ((await holder()) === undefined)
        ended.abort(
          new MeridianError('UNAVAILABLE', `"meridian region up" has ended. ${LOG_FILE}:\n${logTail(LOG_FILE)}`),
        )
    })
  }
  const signal = AbortSignal.any([context.signal, ended.signal])
  const polling = { clock: context.clock, signal, everyMs: 100, limitMs: START_MS_MAX }
  const pid = await pollUntil(holder, (found) => found !== undefined, polling)
  const log = isUnit ? `journalctl -u ${UNIT}` : LOG_FILE
  if (pid === undefined) throw new MeridianError('UNAVAILABLE', `"meridian region up" does not start. See ${log}`)
  if (!isRunning) context.terminal.note(`the processes are starting; their log: ${log}`)
  return {
    ended: ended.signal,
    json: { pid, unit: isUnit ? UNIT : null, log: isUnit ? null : LOG_FILE },
    lines: isUnit
      ? [`This machine runs ${UNIT}.`]
      : [`Process ${pid} runs this machine, until the next boot. Have your service manager run: meridian region up`],
  }
}

async function installUnit(command: readonly string[]): Promise<void> {
  const env = Object.entries(process.env).flatMap(([name, value]) =>
    value !== undefined && LAUNCHER_VARIABLES.test(name) ? [[name, value] as const] : [],
  )
  const { tls } = foldersOf(storedTopology())
  await replaceFile(
    UNIT_FILE,
    machineUnit({ command, env: Object.fromEntries(env), tls, state: resolve(STATE), ...stateOwner() }),
  )
  for (const args of [['daemon-reload'], ['enable', '--now', UNIT]])
    await promisify(execFile)('systemctl', args).catch((error: unknown) => {
      throw new MeridianError('UNAVAILABLE', `cannot start ${UNIT}: ${messageOf(error)}`, { cause: error })
    })
}

async function inBackground([program = '', ...args]: readonly string[], onEnd: () => Promise<void>): Promise<void> {
  // The administrator's password and the token are for this command alone.
  const inherited = Object.entries(process.env).filter(([name]) => !/^(PG|MERIDIAN_TOKEN$)/.test(name))
  const log = await asStateOwner(async () => openLog(LOG_FILE))
  const child = spawn(program, args, {
    // Under sudo, the service runs as the user who owns Meridian's data folder (`STATE`).
    ...(process.geteuid?.() === 0 && stateOwner()),
    cwd: STATE,
    env: { ...Object.fromEntries(inherited), MERIDIAN_STATE: resolve(STATE) },
    detached: true,
    stdio: ['ignore', log, log],
  })
  closeSync(log)
  for (const event of ['error', 'exit']) child.once(event, () => void onEnd())
  child.unref()
}
