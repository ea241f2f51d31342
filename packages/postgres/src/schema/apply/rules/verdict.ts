import type { QualifiedName } from '../../../db/quoting.ts'
import type { SqlStep } from '../planned-version.ts'
import type { Schema, Table } from '../schema.ts'
import type { Statement } from '../statement.ts'

/** The strongest lock on a table that the application uses. */
export type Lock = 'ACCESS EXCLUSIVE' | 'SHARE ROW EXCLUSIVE' | 'SHARE' | 'SHARE UPDATE EXCLUSIVE' | 'ROW EXCLUSIVE'

export interface Warning {
  readonly code: string
  readonly message: string
}

/** What a rule says of a statement. A rule that refuses throws a `Refusal`. */
export interface Verdict {
  /** Why it must wait for the gate. */
  readonly contract?: string
  readonly freeze?: boolean
  /** Afterwards the table refuses rows that it took before, also from a stream. */
  readonly tightens?: boolean
  /** It leaves its transaction and runs behind it, so that the others need not wait for the gate. */
  readonly trails?: boolean
  /** What takes it back. Absent: that is not certain. */
  readonly undo?: readonly string[]
  readonly lock?: Lock
  /** What it does to all rows while it has the lock. */
  readonly work?: 'scan' | 'rewrite'
  readonly warnings?: readonly Warning[]
  /** What runs, if that is not the statement as it is written. */
  readonly sql?: readonly string[]
  /** The same effect without a transaction, and without blocking writes. */
  readonly concurrent?: {
    readonly sql: string
    readonly undo?: string
    readonly index: NonNullable<SqlStep['index']>
    /** It is written so. */
    readonly isRequired: boolean
  }
  /** It must be committed before the next statement. */
  readonly isAlone?: boolean
  /** Tables that it is about, besides those whose definition changes. */
  readonly tables?: readonly QualifiedName[]
  /** Other names that it gives, takes or fills. A statement that mentions one must stay behind it. */
  readonly names?: readonly string[]
}

export interface Context {
  /** A rule changes it as the statement will. */
  readonly schema: Schema
  readonly statement: Statement
  /** From `-- meridian: shared`, `global` or `tenant=COLUMN`. */
  readonly kind: Pick<Table, 'tenantColumn' | 'isGlobal'> | undefined
  /** The table as the running version has it. Undefined if this version creates it. */
  readonly running: (table: QualifiedName) => Table | undefined
}

/** For `IF EXISTS` and `IF NOT EXISTS`. */
export const NO_EFFECT: Verdict = { undo: [] }
export const REMOVES = 'it removes what the running version may use'
export const CHANGES = 'it changes what the running version may use'
