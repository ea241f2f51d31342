import { MeridianError, messageOf } from '@meridian/topology'
import { z } from 'zod'
import type { QualifiedName } from '../../db/quoting.ts'

/** The name of the text in a version's manifest that holds its `PlannedVersion`, as JSON. */
export const PLAN_TEXT = 'plan'

/** A table that a step creates, and what it is to Meridian. */
export interface NewTable extends QualifiedName {
  /** The tenant column. Empty for a global table, and null for a shared one. */
  readonly column: string | null
}

/** Statements that an agent runs as one unit, with the `search_path` `public`. */
export interface SqlStep {
  /** One statement each, without `BEGIN` and `COMMIT`. Exactly one if the step is not transactional. */
  readonly sql: readonly string[]
  /** False for statements with `CONCURRENTLY`. */
  readonly transactional: boolean
  /** It may run only while all ranges are frozen and every standby is at the barrier. */
  readonly freeze: boolean
  /** The tables that it creates, changes or drops. */
  readonly tables: readonly QualifiedName[]
  /** They join the list of tables, and sharded ones get the fence. Partitions are not here: their root is in `tables`. */
  readonly creates: readonly NewTable[]
  /** They leave the list of tables, and the streams. */
  readonly drops: readonly QualifiedName[]
  /** The index of `CREATE INDEX CONCURRENTLY` or `DROP INDEX CONCURRENTLY`. An interrupted run leaves it invalid. */
  readonly index?: (QualifiedName & { readonly action: 'create' | 'drop' }) | undefined
}

export interface PlannedStep extends SqlStep {
  /** `expand` runs before the gate, `contract` after it. */
  readonly stage: 'expand' | 'contract'
  /** Where its first statement stands, for messages: `V2__add_note.sql:3`. */
  readonly source: string
  /** What takes this step back, in order. Null for `contract`, and only there. */
  readonly undo: readonly SqlStep[] | null
}

/** A migration file that a version stands for. */
export interface AppliedFile {
  readonly label: string
  readonly name: string
  /** SHA-256 of its text without a byte order mark, and with LF as line end. */
  readonly checksum: string
}

/** One version of a schema, as agents apply it. */
export interface PlannedVersion {
  readonly label: string
  readonly description: string
  /** One file. A baseline has all files that the databases had applied before. */
  readonly files: readonly AppliedFile[]
  /** A baseline has no steps: it takes the tables as they are. This is the digest of their definitions. */
  readonly baseline?: string | undefined
  /** Of a version that `schema run` has made: a database has it once it has come through so many freezes. */
  readonly freezes?: number | undefined
  /** All of `expand`, then all of `contract`. Each is recorded by its position here. */
  readonly steps: readonly PlannedStep[]
}

const table = { schema: z.string(), name: z.string() }
const sqlStep = z.object({
  sql: z.array(z.string()),
  transactional: z.boolean(),
  freeze: z.boolean(),
  tables: z.array(z.object(table)),
  creates: z.array(z.object({ ...table, column: z.string().nullable() })),
  drops: z.array(z.object(table)),
  index: z.object({ ...table, action: z.enum(['create', 'drop']) }).optional(),
})
const plannedVersion: z.ZodType<PlannedVersion> = z.object({
  label: z.string(),
  description: z.string(),
  files: z.array(z.object({ label: z.string(), name: z.string(), checksum: z.string() })),
  baseline: z.string().optional(),
  freezes: z.number().optional(),
  steps: z.array(
    sqlStep.extend({ stage: z.enum(['expand', 'contract']), source: z.string(), undo: z.array(sqlStep).nullable() }),
  ),
})

/** @throws MeridianError INVALID_ARGUMENT if the text is no plan that this release can carry out. */
export function parsePlannedVersion(text: string): PlannedVersion {
  try {
    return plannedVersion.parse(JSON.parse(text))
  } catch (error) {
    const why = error instanceof z.ZodError ? z.prettifyError(error) : messageOf(error)
    throw new MeridianError('INVALID_ARGUMENT', `this is no plan of a schema version: ${why}`, { cause: error })
  }
}
