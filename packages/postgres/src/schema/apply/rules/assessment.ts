import type { QualifiedName } from '../../../db/quoting.ts'
import type { Schema, Table } from '../../definitions/schema.ts'
import type { Statement } from '../../definitions/statement.ts'
import type { SqlStep } from '../planned-version.ts'

// The input and output of the rules by which `meridian schema plan` judges each statement of a migration. The running version
// is the schema before the migration. The gate is the commit that makes the new version active: statements before it must be
// undoable and harmless to the running application, and statements after it are final.

/** The strongest lock mode that a statement takes on a table that the application uses. */
export type Lock = 'ACCESS EXCLUSIVE' | 'SHARE ROW EXCLUSIVE' | 'SHARE' | 'SHARE UPDATE EXCLUSIVE' | 'ROW EXCLUSIVE'

export interface Warning {
  readonly code: string
  readonly message: string
}

/** How a statement can run safely, according to its rule. A rule that rejects the statement throws a `Refusal` instead. */
export interface StatementAssessment {
  /** Why the statement must run after the gate, in the contract stage. */
  readonly contract?: string
  /** The statement needs a pause of all writes, in which replication catches up and all databases change together. */
  readonly freeze?: boolean
  /** After the statement, the table rejects rows that it accepted before, including replicated rows. */
  readonly tightens?: boolean
  /** The statement is moved out of its transaction block and runs later, so that the rest need not wait for the gate. */
  readonly trails?: boolean
  /** The SQL that undoes the statement. Empty if nothing needs undoing, and absent if no reliable undo is known. */
  readonly undo?: readonly string[]
  readonly lock?: Lock
  /** What the statement does to the whole table while it holds the lock. */
  readonly work?: 'scan' | 'rewrite'
  readonly warnings?: readonly Warning[]
  /** The SQL to run instead of the statement as written. */
  readonly sql?: readonly string[]
  /** The statement's `CONCURRENTLY` form, which runs outside a transaction and does not block writes. */
  readonly concurrent?: {
    readonly sql: string
    readonly undo?: string
    readonly index: NonNullable<SqlStep['index']>
    /** The migration itself says `CONCURRENTLY`, so the planner may not use the plain form. */
    readonly isRequired: boolean
  }
  /** The statement must be committed before the next one runs. */
  readonly isAlone?: boolean
  /** The tables that the statement affects, besides those whose definition changes. */
  readonly tables?: readonly QualifiedName[]
  /**
   * The names of other objects that the statement creates, removes or fills. A later statement that mentions one stays behind
   * it.
   */
  readonly names?: readonly string[]
}

export interface Context {
  /** The in-memory schema, which the rule mutates as the statement will change the databases. */
  readonly schema: Schema
  readonly statement: Statement
  /** The kind of a new table, if a comment states it: `-- meridian: shared`, `global` or `tenant=COLUMN`. */
  readonly kind: Pick<Table, 'tenantColumn' | 'isGlobal'> | undefined
  /** The table as the running version has it. Undefined if this version creates it. */
  readonly running: (table: QualifiedName) => Table | undefined
}

/** The result for a statement that needs no undo, such as one that `IF EXISTS` or `IF NOT EXISTS` skips. */
export const NO_EFFECT: StatementAssessment = { undo: [] }
export const REMOVES = 'it removes what the running version may use'
export const CHANGES = 'it changes what the running version may use'
