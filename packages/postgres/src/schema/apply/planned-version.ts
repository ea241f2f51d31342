import { MeridianError, messageOf } from '@meridian/topology'
import { z } from 'zod'
import type { QualifiedName } from '../../db/quoting.ts'

// The stored format of a planned migration. `meridian schema apply` writes it, and each agent (the process that manages one
// region's database) parses and runs it. The gate is the commit that makes the version active: steps before it can be undone,
// and steps after it cannot.
//
// A sharded table is replicated by its tenant column, and a global table as a whole. A shared table is not replicated.

/** The key under which a stored schema version has its `PlannedVersion`, as JSON. */
export const PLAN_TEXT = 'plan'

/** A table that a step creates, with its kind. */
export interface NewTable extends QualifiedName {
  /** The tenant column. Empty for a global table, and null for a shared one. */
  readonly column: string | null
}

/** Statements that an agent runs as one unit, with the `search_path` `public`. */
export interface SqlStep {
  /** One statement in each element, without `BEGIN` and `COMMIT`. A step that is not transactional has exactly one. */
  readonly sql: readonly string[]
  /** False for statements with `CONCURRENTLY`. */
  readonly transactional: boolean
  /** The step may run only while all writes are paused, and every subscriber has applied the last write before the pause. */
  readonly freeze: boolean
  /** The tables that the step creates, changes or drops. */
  readonly tables: readonly QualifiedName[]
  /**
   * The tables to add to Meridian's list. Sharded ones also get the fence, the triggers that refuse writes to another
   * region's tenants. A new partition is not listed here: its root is in `tables`.
   */
  readonly creates: readonly NewTable[]
  /** The tables to remove from Meridian's list and from replication. */
  readonly drops: readonly QualifiedName[]
  /** The index of `CREATE INDEX CONCURRENTLY` or `DROP INDEX CONCURRENTLY`. An interrupted run leaves it invalid. */
  readonly index?: (QualifiedName & { readonly action: 'create' | 'drop' }) | undefined
}

export interface PlannedStep extends SqlStep {
  /** `expand` runs before the gate, `contract` after it. */
  readonly stage: 'expand' | 'contract'
  /** The file and line of the step's first statement, for messages: `V2__add_note.sql:3`. */
  readonly source: string
  /** The steps that undo this step, in order. Null exactly if the stage is `contract`. */
  readonly undo: readonly SqlStep[] | null
}

/** A migration file that a version stands for. */
export interface AppliedFile {
  readonly label: string
  readonly name: string
  /** The SHA-256 of the file's text without a byte order mark, and with LF as the line end. */
  readonly checksum: string
}

/** One version of a schema, as agents apply it. */
export interface PlannedVersion {
  readonly label: string
  readonly description: string
  /** The version's migration file. A baseline lists all files that the databases had applied before it. */
  readonly files: readonly AppliedFile[]
  /** Set for a baseline, which has no steps and accepts the existing tables: the digest of their definitions. */
  readonly baseline?: string | undefined
  /**
   * Set for a version that records a `schema run`, in which a migration tool has changed the databases directly. A database
   * has this version once its count of committed freezes (schema changes in a write pause) reaches this number.
   */
  readonly freezes?: number | undefined
  /** All `expand` steps, then all `contract` steps. A database records each step by its index in this list. */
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
