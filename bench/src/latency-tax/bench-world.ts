import { mkdtemp, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { startWorld } from '@meridian/lab'
import type { WanMatrix } from '@meridian/deploy'
import type { World, WorldBinaries, WorldProgress, WorldRegion } from '@meridian/lab'
import type { Clock } from '@meridian/loop'
import type { RegionPlace } from '@meridian/tax/page'
import { writeWorldFiles } from './world-files.ts'

/** Per region. */
export const ETCD_MEMBERS = 3

/** Options of every benchmark that measures commits of the global tier over a matrix of round trips. */
export interface BenchWorldOptions {
  /** Name of the results: `aws-3`. */
  readonly topology: string
  /** All its regions take part, each with a voter. */
  readonly matrix: WanMatrix
  /** The same regions; without coordinates when only round trips are known. */
  readonly places: readonly RegionPlace[]
  /** Commits per second, sent whether or not earlier ones have been answered. */
  readonly ratePerS: number
  /** Rate limits that differ from the defaults. */
  readonly callsPerSecond?: Readonly<Record<string, number>>
  /** Samples per ordered pair of each calibration. */
  readonly calibrationSamples: number
  readonly basePort: number
  /** Plain text instead of TLS. */
  readonly insecure: boolean
  /** Exists. For worlds and scratch clusters; only logs are kept. */
  readonly dataDir: string
  readonly binaries: WorldBinaries
  readonly lacking: (region: WorldRegion) => Promise<readonly string[] | undefined>
  /** The measured checkout. */
  readonly commit: string
  /** ISO 8601. */
  readonly date: string
  readonly clock: Clock
  readonly random: () => number
  readonly signal: AbortSignal
  readonly progress: (text: string) => void
  readonly onWorld?: (event: WorldProgress) => void
}

/**
 * Starts a world of the matrix, and makes a folder for what else is measured; `open` owns both.
 *
 * @param leader settings for the place of the leader that differ from the defaults
 * @throws MeridianError as `startWorld` does
 */
export async function openBenchWorld(
  options: BenchWorldOptions,
  open: AsyncDisposableStack,
  leader?: Readonly<Record<string, unknown>>,
): Promise<{ readonly world: World; readonly scratch: string }> {
  const { matrix, basePort, insecure, binaries, lacking, calibrationSamples, signal, onWorld } = options
  const scratch = await mkdtemp(resolve(options.dataDir, 'scratch-'))
  open.defer(() => rm(scratch, { recursive: true, force: true }))
  const world = await startWorld({
    ...(await writeWorldFiles(scratch, matrix, leader, options.callsPerSecond)),
    regions: matrix.regionIds.length,
    etcdMembers: ETCD_MEMBERS,
    basePort,
    dataDir: join(options.dataDir, 'world'),
    fresh: true,
    insecure,
    binaries,
    // No operation here uses a data node; their processes would only take CPU time.
    only: ['etcd', 'nats', 'server'],
    lacking,
    calibrationSamples,
    signal,
    ...(onWorld === undefined ? {} : { progress: onWorld }),
  })
  return { world: open.use(world), scratch }
}
