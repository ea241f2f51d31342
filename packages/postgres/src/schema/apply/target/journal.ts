import { rows } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import type { PlannedStep, SqlStep } from '../planned-version.ts'
import type { Version } from './context.ts'

// Reads and writes one database's progress in `meridian schema apply`. The progress is stored in that database, so its agent
// (the process that runs the migration there) can resume or undo a version after a crash. Each schema version is first
// expanded, by the steps that can be undone, then made active, and then completed, by the remaining `contract` steps.

/** A planned step, with the number of its version and its index in that version's plan. */
export interface NumberedStep extends PlannedStep {
  readonly version: number
  readonly number: number
}

/** A row of `meridian.schema_step`: a step that has begun in this database. */
export interface StepEntry {
  /** The step's index in the plan of its version. */
  readonly step: number
  /** The migration file and line of the step, for messages: `V2__add_note.sql:3`. */
  readonly source: string
  readonly done: boolean
  /** The steps that must still run to undo this step. */
  readonly undo: readonly SqlStep[]
}

export interface VersionEntry {
  readonly version: number
  readonly digest: string
  readonly label: string
  /** An undo of the version has begun, and must finish before the version can be applied again. */
  readonly reverting: boolean
  readonly steps: readonly StepEntry[]
}

/** What the database has applied: the number of the last version that has reached each state, and the unfinished versions. */
export interface Journal {
  readonly expanded: number
  readonly active: number
  readonly completed: number
  /** The digest that identifies the completed version. Empty before the first version. */
  readonly digest: string
  /** The versions that are begun but not completed, oldest first. */
  readonly pending: readonly VersionEntry[]
}

export async function readJournal(db: Database): Promise<Journal> {
  const [journal] = await rows<Journal>(
    db,
    `select expanded, active, completed, coalesce((select digest from meridian.schema_version where version = completed), '') as digest,
       (select coalesce(json_agg(each order by version), '[]') from (
          select v.*, (select coalesce(json_agg(s order by step), '[]') from meridian.schema_step s where s.version = v.version) as steps
          from meridian.schema_version v where version > completed) each) as pending
     from meridian.schema`,
  )
  if (journal === undefined) throw new Error('assertion: meridian.schema has no row')
  return journal
}

/** The steps of a stage that are not done. */
export function stepsLeft(journal: Journal, { number, plan }: Version, stage: PlannedStep['stage']): NumberedStep[] {
  const entries = journal.pending.find(({ version }) => version === number)?.steps ?? []
  return plan.steps
    .map((step, at) => ({ ...step, version: number, number: at }))
    .filter((step) => step.stage === stage && !entries.some((entry) => entry.step === step.number && entry.done))
}

export async function recordVersion(db: Database, { number, digest, plan }: Version): Promise<void> {
  const sql = 'insert into meridian.schema_version (version, digest, label) values ($1, $2, $3) on conflict do nothing'
  await db.query(sql, [number, digest, plan.label])
}

/**
 * Records a step. Callers do so in the transaction of its DDL, so a second run violates the primary key (version, step) and
 * rolls back. A `CONCURRENTLY` step has no transaction: it is recorded beforehand with `done` false, and may be retried.
 */
export async function recordStep(db: Database, step: NumberedStep, done: boolean): Promise<void> {
  await db.query('insert into meridian.schema_step (version, step, source, done, undo) values ($1, $2, $3, $4, $5)', [
    step.version,
    step.number,
    step.source,
    done,
    JSON.stringify(step.undo ?? []),
  ])
}

export async function setUndo(db: Database, version: number, step: number, undo: readonly SqlStep[]): Promise<void> {
  const sql = 'update meridian.schema_step set undo = $3 where version = $1 and step = $2'
  await db.query(sql, [version, step, JSON.stringify(undo)])
}
