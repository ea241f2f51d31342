import { createHash } from 'node:crypto'
import { parseTimestamp } from '@meridian/hlc'
import { MeridianError, messageOf } from '@meridian/topology'
import { z } from 'zod'
import type { BackupFiles, Part, Piece } from './part.ts'
import type { BackupPlace } from './storage.ts'

/** Increase this when an older program would misread a backup. */
const FORMAT = 1

const piece = z.object({ file: z.string().regex(/^[\w-]+\/[a-z0-9.-]+$/), bytes: z.int().min(0), sha256: z.string() })
const part = z.object({ name: z.string(), pieces: z.array(piece) })
const counter = z.string().regex(/^[0-9]{1,19}$/)
const tier = z.object({ incarnation: counter, revision: counter, records: part })

const manifest = z.object({
  format: z.literal(FORMAT, `is not ${FORMAT}: a newer version wrote this backup; read it with that version`),
  /** Version of the program that made the backup. */
  version: z.string(),
  /** The other files can be read only with the key file. */
  encrypted: z.boolean().default(false),
  /** The backup has everything up to this stamp, in both tiers. */
  stamp: z.string(),
  global: tier,
  regions: z.record(z.string(), tier),
  /** Shards of one range each. */
  data: z.array(part.extend({ rangeId: z.int(), shards: z.int() })),
  /** Open ranges without data: it was lost with a regional store, or the backup was made without their region. */
  lost: z.array(z.int()),
  /** Open ranges whose pool lacks the ability `backup`. Absent: none. */
  leftOut: z.array(z.object({ rangeId: z.int(), keyspace: z.string(), pool: z.string() })).optional(),
  /** Open ranges without data, because their residency does not allow the region of the place. Absent: none. */
  restricted: z.array(z.object({ rangeId: z.int(), keyspace: z.string() })).optional(),
  /** Of the place whose schedule made the backup. Absent: a person did. */
  mark: z.string().optional(),
})

/** What a backup consists of. It is written last, so a backup without it is incomplete. */
export type Manifest = z.output<typeof manifest>
export type TierPart = Manifest['global']

export const NEW_MANIFEST = { format: FORMAT } as const

export const manifestFile = (id: string): string => `${id}/manifest.json`

/** The name that a backup gets, the time of its cut: `2026-12-23T12-40-11-123Z`. */
export const idOfStamp = (stamp: string): string =>
  new Date(parseTimestamp(stamp).wallMs).toISOString().replaceAll(/[:.]/g, '-')

/** Identifies the content of a backup, wherever it is and whatever its folder is called. */
export function checksumOf(content: Manifest): string {
  const parts = partsOf(content).map(({ name, pieces }) => [name, ...pieces.map(({ sha256 }) => sha256)].join())
  const data = content.data.map(({ rangeId, name }) => [rangeId, name])
  const all = JSON.stringify([content.stamp, content.lost, data, parts.toSorted()])
  return createHash('sha256').update(all).digest('hex').slice(0, 32)
}

/**
 * @param id the folder of the backup; somebody may have renamed or copied it
 * @returns undefined if the backup is incomplete
 * @throws MeridianError CONFIG_INVALID
 */
export async function readManifest(place: BackupPlace, id: string): Promise<Manifest | undefined> {
  const text = await place.get(manifestFile(id))
  if (text === undefined) return undefined
  try {
    return inFolder(id, manifest.parse(JSON.parse(Buffer.from(text).toString())))
  } catch (cause) {
    const why = cause instanceof z.ZodError ? z.prettifyError(cause) : messageOf(cause)
    throw new MeridianError('CONFIG_INVALID', `${place.name}/${manifestFile(id)} cannot be read: ${why}`, {
      cause,
      details: { damaged: manifestFile(id) },
    })
  }
}

/** The own files of a backup are where its manifest is. */
function inFolder(id: string, content: Manifest): Manifest {
  const written = `${content.stamp === '' ? id : idOfStamp(content.stamp)}/`
  const moved = <P extends Part>(each: P): P => ({
    ...each,
    pieces: each.pieces.map((one) =>
      one.file.startsWith(written) ? { ...one, file: `${id}/${one.file.slice(written.length)}` } : one,
    ),
  })
  const movedTier = (each: TierPart): TierPart => ({ ...each, records: moved(each.records) })
  const regions = Object.entries(content.regions).map(([region, each]) => [region, movedTier(each)] as const)
  const { global, data } = content
  return { ...content, global: movedTier(global), regions: Object.fromEntries(regions), data: data.map(moved) }
}

export function writeManifest({ place, id }: BackupFiles, content: Manifest): Promise<void> {
  return place.put(manifestFile(id), Buffer.from(`${JSON.stringify(content, undefined, 2)}\n`))
}

/** Everything that the manifest lists. */
export function partsOf({ global, regions, data }: Manifest): readonly Part[] {
  return [global, ...Object.values(regions)].map(({ records }): Part => records).concat(data)
}

export const piecesOf = (content: Manifest): readonly Piece[] => partsOf(content).flatMap(({ pieces }) => pieces)

/** Bytes of all files, also of those that it shares. */
export const sizeOf = (content: Manifest): number => piecesOf(content).reduce((sum, { bytes }) => sum + bytes, 0)

/** @throws MeridianError INVALID_ARGUMENT if a key file is needed and was not given, or the other way round */
export function checkKey({ encrypted }: Manifest, { place, id, secret }: BackupFiles): void {
  if (encrypted === (secret !== undefined)) return
  const why = encrypted ? 'is encrypted: pass its key with --key-file' : 'is not encrypted: leave out --key-file'
  throw new MeridianError('INVALID_ARGUMENT', `${place.name}/${id} ${why}`)
}
