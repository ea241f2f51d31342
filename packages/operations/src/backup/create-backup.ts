import type { MeridianClient } from '@meridian/client'
import { inParallel } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { BackupServiceDefinition, ReadTierResponse, ShardPart } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { isMeridianError, mayHold, MeridianError, rangeIsOpen, RELEASE } from '@meridian/topology'
import type { Key, RangeDescriptor, RegionId } from '@meridian/topology'
import { BackupWorld } from './backup-world.ts'
import { backupsIn, brokenText, newestOf, removeUnused } from './kept-backups.ts'
import { idOfStamp, manifestFile, NEW_MANIFEST, piecesOf, writeManifest } from './manifest.ts'
import type { Manifest, TierPart } from './manifest.ts'
import { bytesOf, PartWriter } from './part.ts'
import type { BackupFiles, Piece } from './part.ts'
import type { BackupPlace } from './storage.ts'
import { readShard } from './shard-reader.ts'

/** Ranges that are read at the same time. */
const RANGES_AT_ONCE = 4
/** Shards of a range whose first part is fetched ahead. A part has about 1 MB. */
const SHARDS_AHEAD = 16
const CUT_ATTEMPTS_MAX = 3

export interface CreateBackupOptions {
  readonly client: MeridianClient
  readonly clock: Clock
  readonly to: BackupPlace
  /** Content of a key file. Undefined: the backup is not encrypted. */
  readonly secret: Uint8Array | undefined
  /** Regions that are gone. Ranges that no other region has taken over from them are in the backup without data. */
  readonly without: readonly RegionId[]
  /** Where the place is, and what becomes of ranges that may not be there. Absent: nobody knows, and all are copied. */
  readonly storedIn?: { readonly region: RegionId; readonly leaveOutRestricted: boolean }
  /** Goes into the manifest. */
  readonly mark?: string | undefined
  /** Timeout of a call, and how long to look for the leader of a shard, ms. */
  readonly timeoutMs: number
  readonly signal: AbortSignal
  readonly onProgress: (text: string) => void
}

export interface CreatedBackup {
  readonly id: string
  readonly manifest: Manifest
  /** What is wrong with other backups in the place, for people. This one does not depend on it. */
  readonly warnings: readonly string[]
}

/** A backup that is being made. */
interface NewFiles extends BackupFiles {
  /** Files of the backup before, by checksum. */
  readonly earlier: ReadonlyMap<string, Piece>
  readonly onDamage: (problem: string) => void
}

/**
 * Copies a world: the records of both tiers as they were at one stamp, and the data of every shard. The data has every write that
 * was acknowledged before the call. Files that are the same as in the backup before are read, and shared if they are intact.
 *
 * @throws MeridianError UNAVAILABLE if a newer backup was finished meanwhile; CONFIG_INVALID if the place does not list all
 *   files afterwards; RESIDENCY_VIOLATION before any data is copied; what a tier or a leader answered
 */
export async function createBackup(options: CreateBackupOptions): Promise<CreatedBackup> {
  const { to: place, onProgress } = options
  const cut = await cutTier(options, undefined, undefined)
  const id = idOfStamp(cut.stamp)
  // Before it looks for files to share, see `removeUnused`.
  await place.put(`${id}/begun`, Buffer.of())
  const before = newestOf(await backupsIn(place))?.manifest
  const pieces = before === undefined ? [] : piecesOf(before)
  const earlier = new Map(pieces.map((piece) => [piece.sha256, piece]))

  const warnings = new Set<string>()
  const onDamage = (problem: string): void =>
    void warnings.add(`${problem}: older backups that use it cannot be restored. This one has a new copy`)
  const files = { place, id, secret: options.secret, earlier, onDamage }
  onProgress('reading the map of the global tier')
  const global = await readTier(options, files, undefined, cut)
  const regions: Record<string, TierPart> = {}
  const map = await BackupWorld.read(files, { global, regions })
  const restricted = restrictedRanges(options, map)
  const isRestricted = new Set(restricted.map(({ rangeId }) => rangeId))
  const known = map.regions.filter((region) => !options.without.includes(region))
  await Promise.all(
    known.map(async (region) => {
      const regional = await cutTier(options, region, cut.stamp).catch((error: unknown) => {
        if (!isMeridianError(error, 'UNAVAILABLE')) throw error
        const message = `${region} cannot be read. If it is gone, add --without ${region}. The cause: ${error.message}`
        throw new MeridianError(error.code, message, { details: error.details, cause: error })
      })
      regions[region] = await readTier(options, files, region, regional)
    }),
  )
  const world = await BackupWorld.read(files, { global, regions, restricted })
  const [complaint] = world.complaints()
  if (complaint !== undefined)
    throw new MeridianError('UNAVAILABLE', `The map cannot be copied now; try again later: ${complaint}`)
  const leftOut = world.ranges
    .filter((range) => world.isLeftOut(range) && !isRestricted.has(range.rangeId))
    .map(({ rangeId, keyspace, pool = '' }) => ({ rangeId, keyspace, pool }))
  const manifest: Manifest = {
    ...NEW_MANIFEST,
    version: RELEASE.version,
    encrypted: options.secret !== undefined,
    stamp: cut.stamp,
    global,
    regions,
    data: await readData(options, files, world),
    lost: world.ranges
      .filter((range) => rangeIsOpen(range) && world.isLost(range) && !world.isLeftOut(range))
      .map(({ rangeId }) => rangeId),
    ...(leftOut.length > 0 && { leftOut }),
    ...(restricted.length > 0 && { restricted }),
    ...(options.mark !== undefined && { mark: options.mark }),
  }
  await writeManifest(files, manifest)
  const kept = await backupsIn(place)
  const newest = newestOf(kept)
  if (newest !== undefined && newest.id > id) {
    // The newer one has removed files of this one, because it was incomplete.
    await place.delete(manifestFile(id))
    throw new MeridianError(
      'UNAVAILABLE',
      `${newest.id} is newer and was finished first, so this backup was removed. Use that one, or try again. ` +
        'If that name is a time in the future, rename its folder',
    )
  }
  const own = kept.backups.find((each) => each.id === id)
  if (own?.manifest === undefined || own.problem !== undefined) {
    const why = own?.problem ?? `${place.name} does not list it`
    throw new MeridianError('CONFIG_INVALID', `${id} was written, and is not stored: ${why}. Check the storage`)
  }
  for (const other of kept.backups) if (other.problem !== undefined) warnings.add(brokenText(other))
  await removeUnused(place, kept, (problem) => warnings.add(problem))
  return { id, manifest, warnings: [...warnings] }
}

function restrictedRanges(
  { storedIn }: CreateBackupOptions,
  { ranges }: BackupWorld,
): NonNullable<Manifest['restricted']> {
  if (storedIn === undefined) return []
  const restricted = ranges.filter((range) => rangeIsOpen(range) && !mayHold(range, storedIn.region))
  const [first] = restricted
  if (first !== undefined && !storedIn.leaveOutRestricted)
    throw new MeridianError(
      'RESIDENCY_VIOLATION',
      `${storedIn.region} may not hold range ${first.rangeId} of ${first.keyspace}`,
    )
  return restricted.map(({ rangeId, keyspace }) => ({ rangeId, keyspace }))
}

type Cut = Omit<TierPart, 'records'> & { readonly stamp: string }

/**
 * The commit of a cut can be lost with etcd's leader. It is then repeated, because a second cut does no harm.
 *
 * @param region undefined: the global tier
 */
async function cutTier(
  { client, timeoutMs, signal }: CreateBackupOptions,
  region: RegionId | undefined,
  stamp: string | undefined,
): Promise<Cut> {
  const call = client.calls.of(BackupServiceDefinition, { timeoutMs, signal }, region)
  for (let attempt = 1; ; attempt += 1) {
    try {
      const cut = await call.cutTier({ regional: region !== undefined, stamp: stamp ?? '' })
      return { stamp: cut.stamp, incarnation: String(cut.incarnation), revision: String(cut.revision) }
    } catch (error) {
      if (attempt === CUT_ATTEMPTS_MAX || !isMeridianError(error, 'OUTCOME_UNKNOWN')) throw error
    }
  }
}

async function readTier(
  { client, signal }: CreateBackupOptions,
  files: NewFiles,
  region: RegionId | undefined,
  { incarnation, revision }: Cut,
): Promise<TierPart> {
  const name = region === undefined ? 'global.records' : `region-${region}.records`
  const request = { regional: region !== undefined, revision: BigInt(revision) }
  const records = await client.calls.call(
    { signal },
    async (address) => {
      const server = clientOf(BackupServiceDefinition, client.calls.pool.channel(address))
      const writer = new PartWriter(files, name, ReadTierResponse, files.earlier, files.onDamage)
      for await (const message of server.readTier(request, { signal })) await writer.write(message)
      return writer.end()
    },
    region,
  )
  return { incarnation, revision, records }
}

async function readData(options: CreateBackupOptions, files: NewFiles, world: BackupWorld): Promise<Manifest['data']> {
  const { onProgress } = options
  const ranges = world.ranges.filter((range) => rangeIsOpen(range) && !world.isLost(range) && !world.isLeftOut(range))
  const data: Manifest['data'] = []
  let bytes = 0
  const read = async (range: (typeof ranges)[number], signal: AbortSignal): Promise<void> => {
    const part = await readRange({ ...options, signal }, files, range, world)
    bytes += bytesOf(part)
    data.push(part)
    onProgress(`${data.length} of ${ranges.length} ranges, ${(bytes / 1e6).toFixed(1)} MB`)
  }
  await inParallel(ranges, { concurrentMax: RANGES_AT_ONCE, signal: options.signal }, read)
  return data.toSorted((a, b) => a.rangeId - b.rangeId)
}

async function readRange(
  { client, clock, timeoutMs, signal }: CreateBackupOptions,
  files: NewFiles,
  range: RangeDescriptor,
  world: BackupWorld,
): Promise<Manifest['data'][number]> {
  const { rangeId, keyspace } = range
  const starts = world.shardStarts(range)
  const writer = new PartWriter(files, `range-${rangeId}.data`, ShardPart, files.earlier, files.onDamage)
  // The first parts of the next shards are fetched ahead, because each takes two round trips. They are written in order, so that
  // the same data gives the same file.
  const ahead: { readonly first: Promise<IteratorResult<ShardPart, void>>; readonly rest: AsyncIterable<ShardPart> }[] =
    []
  const fetch = (start: Key, at: number): void => {
    const keys = { start, end: starts[at + 1] ?? range.end }
    const parts = readShard({ client, clock, patienceMs: timeoutMs, signal }, keyspace, keys)
    const first = parts.next()
    // An error is thrown when it is this shard's turn.
    first.catch(() => {})
    ahead.push({ first, rest: parts })
  }
  for (const [at, start] of starts.slice(0, SHARDS_AHEAD).entries()) fetch(start, at)
  for (let at = 0, shard = ahead.shift(); shard !== undefined; at += 1, shard = ahead.shift()) {
    const next = starts[at + SHARDS_AHEAD]
    if (next !== undefined) fetch(next, at + SHARDS_AHEAD)
    const { value } = await shard.first
    if (value !== undefined) await writer.write(value)
    for await (const part of shard.rest) await writer.write(part)
  }
  return { ...(await writer.end()), rangeId, shards: starts.length }
}
