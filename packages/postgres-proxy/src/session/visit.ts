import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { Line } from './line.ts'
import { sqlTokens } from './sql-tokens.ts'
import type { Statement } from './statements.ts'

// What a transaction may not do while it is away from the database of its session. Only texts are read here. The fence sees at
// the commit what functions, views and triggers have done: see `check_relocated`.

const BEFORE_TABLE = new Set(['from', 'join', 'into', 'update', 'table', 'only', 'using', 'truncate', 'lock', 'copy'])
const ENDS_FROM = new Set(['select', 'where', 'set', 'group', 'order', 'returning', 'values', ';'])

/** What the statement uses that each database has for itself, in words. */
export function localUse({ sql, scanned }: Statement, localTables: ReadonlySet<string>): string | undefined {
  if (scanned !== undefined) return scanned.localUse
  let [last, isInFrom] = [';', false]
  for (const { kind, text } of sqlTokens(sql ?? '', false)) {
    const word = kind === 'name' ? text.slice(text.lastIndexOf('.') + 1) : kind === 'sign' ? text : '?'
    if (last === ';' && (word === 'notify' || word === 'listen')) return `uses ${word.toUpperCase()}`
    if (word === '(' && last === 'pg_notify') return 'uses NOTIFY'
    if (word === '(' && /^pg_(?:try_)?advisory_(?:xact_)?lock/.test(last)) return 'takes an advisory lock'
    const isTable = BEFORE_TABLE.has(last) || (last === ',' && isInFrom)
    // `excluded.jobs`, after IS DISTINCT FROM, is a column.
    if (isTable && kind === 'name' && localTables.has(word) && !text.startsWith('excluded.'))
      return `uses the local table ${word}`
    isInFrom = word === 'from' || (isInFrom && !ENDS_FROM.has(word) && word !== ')')
    last = word
  }
  return undefined
}

export const usesLocal = (use: string): SqlError =>
  new SqlError(
    SQLSTATE.notSupported,
    `meridian: this transaction has to run in another region, and ${use}`,
    'Do that in a transaction of its own.',
  )

/** @param obstacles see `obstaclesOf` */
export const cannotLeave = (obstacles: readonly string[]): SqlError =>
  new SqlError(
    SQLSTATE.notSupported,
    `meridian: this transaction has to run in another region, and its session cannot go there: it has ${obstacles.join(' and ')}`,
    'Use another connection for this transaction: one without such state, or one whose login names the tenant.',
  )

/** Why a statement must not run where its transaction is. */
export function refusalAway({ tenancy, destinations, seams }: Line, statement: Statement): SqlError | undefined {
  if (!tenancy.isDiverted) return undefined
  const hasLeftOwner = (): boolean => tenancy.hasChangedOwner || tenancy.isAwayFrom(tenancy.key)
  if (statement.shape.afterEnd === 'work' && hasLeftOwner())
    return new SqlError(
      SQLSTATE.notSupported,
      'meridian: this text goes on after the end of a transaction that runs in another region',
      'Send what follows COMMIT or ROLLBACK as a query of its own.',
    )
  if (seams.hidesUndoing(statement) && hasLeftOwner())
    return new SqlError(
      SQLSTATE.notSupported,
      'meridian: this text rolls back to a savepoint from before its tenant was named, and goes on in another region',
      'Name the tenant before the savepoint.',
    )
  const use = tenancy.isVisiting ? localUse(statement, destinations.catalog.forSessions.localTables) : undefined
  return use === undefined ? undefined : usesLocal(use)
}
