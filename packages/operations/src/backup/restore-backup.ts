import type { MeridianClient } from '@meridian/client'
import { ERASURES_PER_CALL } from '@meridian/global'
import { inParallel, pollUntil } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { BackupServiceDefinition, TenantDataServiceDefinition } from '@meridian/protocol'
import type { ReadTierResponse } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import {
  allowedRegions,
  encodeRange,
  formatKey,
  generation,
  GLOBAL_STREAM,
  incarnation,
  keyBytes,
  MeridianError,
  operationId,
  rangeId,
  rangeIsOpen,
  restoreFloor,
  waitMsOf,
  withoutMerge,
} from '@meridian/topology'
import type { Incarnation, RangeDescriptor, RegionId } from '@meridian/topology'
import { persistently } from '../context.ts'
import { subjectBatches } from './backup-subjects.ts'
import { BackupWorld } from './backup-world.ts'
import { checksumOf, idOfStamp } from './manifest.ts'
import type { Manifest } from './manifest.ts'
import type { BackupFiles, Part } from './part.ts'
import { restrictedRanges, underPresentRules } from './restore-residency.ts'
import { writeRange } from './shard-writer.ts'

/** Beside the backups: the incarnation of the last restore. */
const LAST_RESTORE = 'last-restore'
/** Ranges in one request: they fit into one transaction, with all bounds of their shards. */
const RANGES_PER_CALL = 40
const RANGES_AT_ONCE = 4
const AGAIN_AFTER_MS = 500
/** All servers restart at the beginning. */
const RESTART_MS_MAX = 120_000

export interface RestoreOptions {
  readonly client: MeridianClient
  readonly clock: Clock
  /** One backup. It was checked. */
  readonly files: BackupFiles
  readonly manifest: Manifest
  /** Regions of the backup that this world does not have. */
  readonly without: readonly RegionId[]
  /** An operator attests that the databases whose agents cannot learn of the restore do not run. */
  readonly poweredOff?: boolean
  readonly timeoutMs: number
  readonly signal: AbortSignal
  readonly onProgress: (text: string) => void
}

export interface RestoredWorld {
  readonly incarnation: Incarnation
  /** Ranges that are open again, with their data. */
  readonly ranges: number
  /** Vacant, because the backup has no data of them. */
  readonly withoutData: readonly RangeDescriptor[]
  /** The global tier before the restore, which changes neither its roles nor its settings. */
  readonly before: Records
}

type RestorePlan = Pick<RestoredWorld, 'ranges' | 'withoutData'>

interface Planned {
  readonly range: RangeDescriptor
  readonly shardBounds: Buffer[]
  /** Undefined: the range is vacant. */
  readonly data: Part | undefined
}

/**
 * Replaces everything in a running world by a backup. Clients wait meanwhile, and go on afterwards. Nothing from before is valid
 * again: both tiers get new incarnations, and every range gets a new id and a higher generation.
 *
 * @throws MeridianError REGION_UNKNOWN if the world lacks a region of the backup; REGION_BUSY without `poweredOff`, if that is needed
 */
export async function restoreBackup(options: RestoreOptions): Promise<RestoredWorld> {
  const { client, clock, files, manifest, without, onProgress, signal } = options
  const world = await BackupWorld.read(files, manifest)
  await regionsOf(options, world)
  checkDatabases(options, world)
  const before = await presentRecords(options)
  const restricted = restrictedRanges(before)
  // A refusal must come before anything is written.
  plan(world, restricted, options, incarnation(1))
  const subjects = await subjectBatches(files, manifest)
  const next = await nextIncarnation(options)
  const planned = plan(world, restricted, options, next)
  const { leases, settings } = await client.operations.settings({ timeoutMs: options.timeoutMs, signal })
  const waitMs = waitMsOf(Math.max(settings.regionLeaseMs, ...leases.map(({ leaseMs }) => leaseMs)))
  const calls = client.calls.of(BackupServiceDefinition, { timeoutMs: options.timeoutMs, signal })
  const incarnationOf = { incarnation: next }
  onProgress('deleting the map, and restarting all servers')
  const source = { backup: idOfStamp(manifest.stamp), checksum: checksumOf(manifest), without: [...without] }
  await despiteRestart(options, () => calls.beginRestore({ ...incarnationOf, source, ranges: planned.length }))
  const beganMs = clock.nowMs()
  const tenants = client.calls.of(TenantDataServiceDefinition, { timeoutMs: options.timeoutMs, signal })
  for (let at = 0; at < world.erasures.length; at += ERASURES_PER_CALL) {
    const erasures = world.erasures.slice(at, at + ERASURES_PER_CALL)
    await despiteRestart(options, () => tenants.restoreErasures({ erasures }))
  }
  // Before the ranges, so that none is served below its schema version.
  for (const batch of subjects)
    await despiteRestart(options, () => calls.restoreSubjects({ ...incarnationOf, ...batch }))
  for (let at = 0; at < planned.length; at += RANGES_PER_CALL) {
    const ranges = planned
      .slice(at, at + RANGES_PER_CALL)
      .map(({ range, shardBounds }) => ({ descriptor: Buffer.from(encodeRange(range)), shardBounds }))
    await despiteRestart(options, () => calls.restoreRanges({ ...incarnationOf, ranges }))
  }
  await writeData(options, planned)
  // Until now, a node that heard nothing of the restore could still serve an old range by its old lease.
  await clock.sleep(Math.max(0, waitMs - (clock.nowMs() - beganMs)), signal)
  await despiteRestart(options, () => calls.endRestore(incarnationOf))
  return { incarnation: next, before, ...outcomeOf(world, manifest, planned) }
}

/**
 * What `restoreBackup` would bring back. It changes nothing, neither in the cluster nor beside the backup.
 *
 * @throws MeridianError REGION_UNKNOWN, as `restoreBackup`
 */
export async function planRestore(options: RestoreOptions): Promise<RestorePlan> {
  const { files, manifest } = options
  const world = await BackupWorld.read(files, manifest)
  await regionsOf(options, world)
  checkDatabases(options, world)
  // From the map, because a cut of the global tier is a commit. So it lacks the rules that an interrupted restore has kept.
  const restricted = options.client.router.map.global.ranges.list().filter(allowedRegions)
  return outcomeOf(world, manifest, plan(world, restricted, options, incarnation(1)))
}

const outcomeOf = (world: BackupWorld, manifest: Manifest, planned: readonly Planned[]): RestorePlan => ({
  ranges: planned.filter(({ data }) => data !== undefined).length,
  withoutData: world.ranges.filter((range) => manifest.lost.includes(range.rangeId) || world.isLeftOut(range)),
})

/** @throws MeridianError REGION_BUSY if a database may have an endless lease, and no agent that would end it */
function checkDatabases({ client, without, poweredOff = false }: RestoreOptions, world: BackupWorld): void {
  if (poweredOff) return
  const { map } = client.router
  const isGone = (region: RegionId): boolean =>
    world.ranges.some(({ pool, owner, standbys }) => pool !== undefined && [owner, ...standbys].includes(region))
  const unattended = map.global.ranges.list().filter((range) => {
    if (range.pool === undefined || !rangeIsOpen(range)) return false
    const agents = [...map.region(range.owner).nodes.values()].filter(({ pool }) => pool === range.pool)
    return agents.length > 0 && agents.every(({ status }) => status !== 'up')
  })
  const regions = new Set([...without.filter(isGone), ...unattended.map(({ owner }) => owner)])
  if (regions.size === 0) return
  throw new MeridianError(
    'REGION_BUSY',
    `A database of ${[...regions].join(', ')} may still take writes, and has no agent that would learn of the restore. ` +
      'Start the agent. Or stop the database, and add --powered-off.',
  )
}

/** Resolves when every region of the backup takes part in this world: after a loss, they start one after the other. */
async function regionsOf(
  { client, clock, without, timeoutMs, signal }: RestoreOptions,
  world: BackupWorld,
): Promise<void> {
  const wanted = new Set(world.ranges.flatMap(({ owner, standbys }) => [owner, ...standbys]))
  for (const region of world.regions) wanted.add(region)
  for (const region of without) wanted.delete(region)
  const missing = await pollUntil(
    () => [...wanted].filter((region) => !client.router.map.global.regions.has(region)),
    (seen) => seen.length === 0,
    {
      clock,
      signal,
      everyMs: AGAIN_AFTER_MS,
      limitMs: timeoutMs,
      onWait: () => client.router.refresh(GLOBAL_STREAM, 'a region is missing'),
    },
  )
  if (missing.length > 0) {
    const names = missing.join(', ')
    throw new MeridianError(
      'REGION_UNKNOWN',
      `This cluster lacks ${names}. Start these regions, or use --without ${names}.`,
    )
  }
  const homeless = world.ranges.find(({ owner, standbys }) =>
    [owner, ...standbys].every((each) => without.includes(each)),
  )
  if (homeless === undefined) return
  const { keyspace, start } = homeless
  throw new MeridianError(
    'REGION_UNKNOWN',
    `No region is left for ${keyspace}/${formatKey(start)}: it had no other standby.`,
  )
}

/**
 * The ranges of the backup under new ids and generations, without the regions that are gone: the first standby owns their
 * ranges. Transfers that ran at the time are forgotten.
 */
function plan(
  world: BackupWorld,
  restricted: readonly RangeDescriptor[],
  { manifest, without }: RestoreOptions,
  next: Incarnation,
): readonly Planned[] {
  const floor = restoreFloor(next)
  return world.ranges.map((range, at): Planned => {
    const data = manifest.data.find((part) => part.rangeId === range.rangeId)
    const isOpen = rangeIsOpen(range) && data !== undefined
    const [owner = range.owner, ...standbys] = [range.owner, ...range.standbys].filter(
      (each) => !without.includes(each),
    )
    return {
      range: {
        ...underPresentRules({ ...withoutMerge(range), owner, standbys }, restricted, without),
        rangeId: rangeId(Number(floor) + at + 1),
        generation: generation(floor + 1n),
        status: isOpen ? 'active' : 'vacant',
        operation: operationId(`restore-${next}`),
      },
      shardBounds: isOpen
        ? world
            .shardStarts(range)
            .slice(1)
            .map((key) => Buffer.from(keyBytes(key)))
        : [],
      data: isOpen ? data : undefined,
    }
  })
}

async function writeData(options: RestoreOptions, planned: readonly Planned[]): Promise<void> {
  const { client, clock, files, onProgress } = options
  const open = planned.flatMap(({ range, data }) => (data === undefined ? [] : [{ range, data }]))
  let written = 0
  const write = async ({ range, data }: (typeof open)[number], signal: AbortSignal): Promise<void> => {
    await writeRange({ client, clock, patienceMs: RESTART_MS_MAX, signal }, files, data, range)
    written += 1
    onProgress(`${written} of ${open.length} ranges`)
  }
  await inParallel(open, { concurrentMax: RANGES_AT_ONCE, signal: options.signal }, write)
}

/**
 * Above all incarnations that the world of the backup and this world ever had. Earlier restores may have been lost with
 * their worlds. So the place of the backups remembers the last one.
 */
async function nextIncarnation(options: RestoreOptions): Promise<Incarnation> {
  const { client, files, manifest, timeoutMs, signal } = options
  const last = (await files.place.get(LAST_RESTORE))?.toString().trim() ?? '0'
  // A guess could make tokens of an earlier restore valid again.
  if (!/^[0-9]{1,19}$/.test(last)) {
    throw new MeridianError(
      'CONFIG_INVALID',
      `${files.place.name}/${LAST_RESTORE} is damaged. Write the incarnation of the last restore from this place into it, or a higher number`,
    )
  }
  const cut = (regional: boolean, region?: Parameters<typeof client.calls.of>[2]) =>
    despiteRestart(options, () =>
      client.calls.of(BackupServiceDefinition, { timeoutMs, signal }, region).cutTier({ regional, stamp: '' }),
    )
  const present = await Promise.all([
    cut(false),
    // A witness has no servers, and no store of its own.
    ...[...client.router.map.global.regions.values()].flatMap(({ region, servers }) =>
      servers.length === 0 ? [] : [cut(true, region)],
    ),
  ])
  const used = [manifest.global, ...Object.values(manifest.regions)].map((tier) => BigInt(tier.incarnation))
  const all = [BigInt(last), ...used, ...present.map((tier) => tier.incarnation)]
  const next = incarnation(all.reduce((a, b) => (a > b ? a : b)) + 1n)
  await files.place.put(LAST_RESTORE, Buffer.from(`${next}\n`))
  return next
}

/** The records of a global tier, by key. */
export type Records = ReadonlyMap<string, Buffer>

function presentRecords(options: RestoreOptions): Promise<Records> {
  const { client, timeoutMs, signal } = options
  return despiteRestart(options, async () => {
    const calls = client.calls.of(BackupServiceDefinition, { timeoutMs, signal })
    const { revision } = await calls.cutTier({ regional: false, stamp: '' })
    return client.calls.call({ signal }, (address) => {
      const server = clientOf(BackupServiceDefinition, client.calls.pool.channel(address))
      return recordsOf(server.readTier({ regional: false, revision }, { signal }))
    })
  })
}

export async function recordsOf(messages: AsyncIterable<ReadTierResponse>): Promise<Records> {
  const found = new Map<string, Buffer>()
  for await (const { records } of messages)
    for (const { key, value } of records) if (value !== undefined) found.set(key, Buffer.from(value))
  return found
}

/** Repeats a call while the servers restart. */
function despiteRestart<T>({ clock, signal, onProgress }: RestoreOptions, call: () => Promise<T>): Promise<T> {
  // Silence is expected here, so it is worth no note.
  const report = { note: onProgress, progress: onProgress }
  return persistently({ clock, signal, report, timeoutMs: RESTART_MS_MAX }, call)
}
