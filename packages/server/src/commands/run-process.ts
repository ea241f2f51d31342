import { flushCompileCache } from 'node:module'
import nodeTls from 'node:tls'
import {
  dismissSpare,
  installedProgram,
  isSpare,
  loadProcessConfig,
  privateFolder,
  tlsFolder,
  waitForPromotion,
} from '@meridian/deploy'
import type { ProcessConfig } from '@meridian/deploy'
import { aborted, isDiskFull, systemClock } from '@meridian/loop'
import type { Logger, TlsIdentity } from '@meridian/loop'
import type { Service } from '@meridian/rpc'
import { isMeridianError, MeridianError } from '@meridian/topology'
import { logLevel, openLog } from '../log.ts'
import { processService } from '../process-service.ts'
import { openTls } from '@meridian/cli'
import { reportToWatchdog } from '../watchdog.ts'
import { ReloadedConfig } from './reloaded-config.ts'

const SPACE_RETRY_MS = 1_000
/** How long a failed process may take to close its resources, ms. */
const FAILED_DRAIN_MS_MAX = 5_000

/** `data` is a global option, so commander cannot require it for this command. */
export interface ProcessOptions {
  readonly config: string
  readonly id: string
  readonly data?: string
  readonly logLevel: string
}

export interface ProcessStart<Place> {
  readonly config: ProcessConfig
  /** What the configuration says of this process. */
  readonly place: Place
  readonly reloaded: Pick<ReloadedConfig<Place>, 'place' | 'follow'>
  readonly dataDir: string
  readonly log: Logger
  /** Who this process is, if the world uses TLS. */
  readonly tls: TlsIdentity | undefined
  /** Answered in addition to the services of the server or node. */
  readonly services: readonly Service[]
  /** Closes everything, then ends the process with the exit code of the error. */
  readonly onFailure: (loop: string, error: unknown) => void
  /** Whether it ends because somebody has asked for that, and not after a failure. */
  readonly isStopPlanned: () => boolean
}

/**
 * Runs one process of a region until it is stopped: configuration, private folder, log, start, shutdown.
 *
 * @throws MeridianError of the start, or the first failure of a loop
 */
export async function runProcess<Place extends { readonly id: string }>(
  kind: 'server' | 'node' | 'agent' | 'proxy',
  placesOf: (config: ProcessConfig) => readonly Place[],
  options: ProcessOptions,
  signal: AbortSignal,
  start: (context: ProcessStart<Place>) => Promise<AsyncDisposable>,
): Promise<void> {
  // Node writes it only at an orderly exit. The processes that start next need the same modules.
  flushCompileCache()
  const program = installedProgram()
  if (isSpare() && options.data !== undefined) {
    // The first use of the parser is slow. The file is read again below, because it may change while the spare waits.
    await loadProcessConfig(options.config)
    if (!(await waitForPromotion(options.id, options.data, signal))) return
  }
  const config = await loadProcessConfig(options.config)
  const places = placesOf(config)
  const place = places.find(({ id }) => id === options.id)
  if (place === undefined) {
    const known = places.map(({ id }) => id).join(', ')
    throw new MeridianError(
      'CONFIG_INVALID',
      `${options.config} has no ${kind} ${options.id}; its ${kind === 'proxy' ? 'proxies' : `${kind}s`} are: ${known || 'none'}`,
    )
  }
  const log = openLog(logLevel(options.logLevel), {
    service: `meridian-${kind}`,
    region: config.region,
    id: options.id,
  })
  reportToWatchdog(log)
  using reloaded = new ReloadedConfig(
    { config, place },
    (next) => placesOf(next).find(({ id }) => id === place.id),
    log,
  )
  const dataDir = options.data
  const command = kind === 'agent' || kind === 'proxy' ? `meridian postgres ${kind}` : `meridian ${kind}`
  if (dataDir === undefined)
    throw new MeridianError('INVALID_ARGUMENT', `${command} needs --data DIR, a private folder for this process`)
  const failed = new AbortController()
  const asked = new AbortController()
  const services = [processService(options.id, () => asked.abort(new Error('asked to end')))]
  const onFailure = (loop: string, error: unknown) => {
    log.error({ loop, err: error }, 'process ends')
    failed.abort(error)
  }
  const isStopPlanned = (): boolean => (signal.aborted || asked.signal.aborted) && !failed.signal.aborted
  // grpc-js has no setting for the version. Connections of PostgreSQL's protocol set their own minimum.
  nodeTls.DEFAULT_MIN_VERSION = 'TLSv1.3'
  log.info({ config: options.config, data: dataDir, timing: config.timing, node: process.version }, 'configured')
  const running = await onceThereIsSpace(dataDir, log, signal, async () => {
    await privateFolder(dataDir).catch((error: unknown) => {
      // Do not report a lost disk as a wrong configuration: nothing would start a process again that ended with that
      // exit code.
      throw isMeridianError(error, 'CONFIG_INVALID') && !isDiskFull(error)
        ? new MeridianError('UNAVAILABLE', error.message, { cause: error })
        : error
    })
    const tls = config.tls === undefined ? undefined : await openTls(tlsFolder(config.tls, options.id), log)
    return start({ config: reloaded.config, reloaded, place, dataDir, log, tls, services, onFailure, isStopPlanned })
  })
  await aborted(AbortSignal.any([signal, failed.signal, asked.signal]))
  log.info({}, 'draining')
  // Commits with global rows wait for an agent, so its spare takes over, unless the stop is meant to load another release.
  if (isStopPlanned() && (kind !== 'agent' || installedProgram() !== program)) await dismissSpare(dataDir)
  // Closing may hang after a failure. The process must end anyway, so that the supervisor can restart it.
  const overdue = failed.signal.aborted ? setTimeout(() => process.exit(1), FAILED_DRAIN_MS_MAX) : undefined
  await running[Symbol.asyncDispose]()
  clearTimeout(overdue)
  log.info({}, 'stopped')
  // A stop on request is the normal end of these processes; only a failure is an error.
  if (failed.signal.aborted) throw failed.signal.reason
}

/** Repeats `start` while the disk is full. Ending the process would not help: the next start would fail too. */
async function onceThereIsSpace<T>(
  dataDir: string,
  log: Logger,
  signal: AbortSignal,
  start: () => Promise<T>,
): Promise<T> {
  for (let told = false; ; told = true) {
    try {
      return await start()
    } catch (error) {
      if (!isDiskFull(error)) throw error
      if (!told) log.error({ err: error, dataDir }, 'the disk is full: the start waits until there is free space')
      await systemClock.sleep(SPACE_RETRY_MS, signal)
    }
  }
}
