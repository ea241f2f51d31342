import { makeVersion, NO_VERSION, pagesOf, schemaSubject, tablePages, tablesIn } from '@meridian/topology'
import type { MadeVersion, Version, Versions } from '@meridian/topology'
import { definitionOf, Schema } from '../definitions/schema.ts'
import { addedSinceFreeze } from './added-columns.ts'
import { parsePlannedVersion, PLAN_TEXT } from './planned-version.ts'
import type { AppliedFile, PlannedVersion } from './planned-version.ts'

// Converts schema versions to and from the form in which Meridian's control plane stores them, for the `meridian schema`
// commands. A stored version names its parent and some texts, which are fetched by digest: the plan of its migration, the
// table definitions (split into pages), and the names of other objects. A baseline is a version that accepts the existing
// tables without running SQL.

const OBJECTS_TEXT = 'objects'
const DESCRIPTION_CHARACTERS_MAX = 200

/** A stored version, as the starting point for planning the next migration. */
export interface SchemaState {
  readonly version: Version
  readonly schema: Schema
  /** The migration files applied so far, oldest first. */
  readonly files: readonly AppliedFile[]
}

export interface Author {
  /** The time of creation, in RFC 3339 format. */
  readonly createdAt: string
  readonly createdBy: string
}

/**
 * Builds the stored form of a planned version, without storing it.
 *
 * @throws MeridianError VALUE_TOO_LARGE
 */
export function storedVersion(
  keyspace: string,
  parent: Version,
  { version, schema }: { readonly version: PlannedVersion; readonly schema: Schema },
  author: Author,
): MadeVersion {
  const { label, steps, baseline } = version
  return makeVersion({
    subject: schemaSubject(keyspace),
    parent,
    label,
    texts: {
      [PLAN_TEXT]: JSON.stringify(version),
      [OBJECTS_TEXT]: JSON.stringify([...schema.objects].toSorted()),
      ...tablePages(schema.tables().map(definitionOf)),
    },
    // Any version with steps has work left once it is active (the contract stage): new columns and tables become writable
    // then.
    contract: steps.length > 0,
    facts: {
      ...author,
      description: version.description.slice(0, DESCRIPTION_CHARACTERS_MAX).toWellFormed(),
      ...(baseline === undefined || version.freezes !== undefined ? {} : { baseline: 'true' }),
    },
  })
}

/** The plans of the versions above the number `above`, oldest first. */
export async function readPlans(
  versions: Versions,
  digest: string,
  above: number,
  signal: AbortSignal,
): Promise<PlannedVersion[]> {
  const digests = (await versions.history(digest, above, signal)).map(({ texts }) => texts[PLAN_TEXT] ?? '')
  return (await versions.texts(digests, signal)).map((text) => parsePlannedVersion(text.toString()))
}

export async function readState(versions: Versions, version: Version, signal: AbortSignal): Promise<SchemaState> {
  if (version.number === 0) return { version: NO_VERSION, schema: new Schema(), files: [] }
  const plans = await readPlans(versions, version.digest, 0, signal)
  const manifest = await versions.version(version.digest, signal)
  const digests = pagesOf(manifest).map(({ digest }) => digest)
  const tables = (await versions.texts(digests, signal)).flatMap(tablesIn)
  const objects: string[] = JSON.parse((await versions.text(manifest.texts[OBJECTS_TEXT] ?? '', signal)).toString())
  // A baseline lists all files that were applied before it, so earlier versions add none.
  const since = plans.slice(
    Math.max(
      0,
      plans.findLastIndex(({ baseline }) => baseline !== undefined),
    ),
  )
  const added = addedSinceFreeze(plans.flatMap(({ steps }) => steps))
  return { version, schema: new Schema(tables, objects, added), files: since.flatMap(({ files }) => files) }
}
