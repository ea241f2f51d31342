import type { Key } from '@meridian/topology'
import type { SqlError } from '../wire/sql-error.ts'
import type { Line } from './line.ts'
import type { Reason } from './relocation.ts'
import type { Statement } from './statements.ts'

/** What becomes of a statement. */
export type Verdict =
  /** It goes to the database that the tenancy chooses. */
  | { readonly kind: 'run' }
  /** Its transaction goes to the owner of the key, by a replay if it has begun. If that cannot be done, the statement fails with `otherwise`. */
  | { readonly kind: 'route'; readonly key: Key; readonly otherwise: SqlError; readonly reason?: Reason }
  /**
   * Its transaction is replayed at the owner of the key, even if it is there already, to take a new snapshot. All must be answered.
   * If that cannot be done, the statement fails with `otherwise`.
   */
  | { readonly kind: 'restart'; readonly key: Key; readonly otherwise: SqlError }
  /**
   * It is judged again when `until` resolves. That is called once all earlier messages are answered, and must end by itself. If it
   * rejects with an SqlError, the statement fails with that.
   */
  | { readonly kind: 'wait'; readonly until: (signal: AbortSignal) => Promise<void> }
  /** More of its Bind has to arrive, or the scan of its text has to end. */
  | { readonly kind: 'incomplete' }
  /** It fails as if the database had refused it. The session goes on. */
  | { readonly kind: 'refuse'; readonly error: SqlError }

export const RUN: Verdict = { kind: 'run' }

/**
 * The one place where a statement is admitted. It is the current message of the client: a Query, or a Bind. A tenant that it names
 * counts already. It is asked again whenever the statement has had to wait, and in a replay.
 */
export function verdictOn(line: Line, statement: Statement): Verdict {
  if (!line.longTexts.isStatementReady(statement)) return { kind: 'incomplete' }
  return line.reads.judge(statement)
}
