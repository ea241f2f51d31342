import { isDeepStrictEqual } from 'node:util'
import type { KeyRange } from '@meridian/topology'
import { byStart, keysOf, minus } from '../../src/db/key-sets.ts'
import type { Copy } from '../../src/stored/state.ts'

// Simulates the table `meridian.copy`, which records for each key range what a database's rows are, such as owned or
// replicated.

/**
 * A row of `meridian.copy`. The document omits the range's bounds, and is empty if the database has no copy of the
 * range.
 */
export interface CopyRow extends KeyRange {
  readonly document: object
  readonly version: number
}

/** Stores a record over a key range, as `meridian.put_copy` does. Adjacent rows with equal documents are merged. */
export function withCopy(rows: readonly CopyRow[], { start, end, ...rest }: KeyRange, version: number): CopyRow[] {
  const document = JSON.parse(JSON.stringify(rest)) as object
  const equal = minus(rows, [{ start, end }]).filter(
    (row) => (row.end === start || row.start === end) && isDeepStrictEqual(row.document, document),
  )
  const keys = {
    start: equal.find((row) => start !== '' && row.end === start)?.start ?? start,
    end: equal.find((row) => end !== '' && row.start === end)?.end ?? end,
  }
  return [...minus(rows, [keys]), { ...keys, document, version }].toSorted(byStart)
}

export const copiesOf = (rows: readonly CopyRow[]): Copy[] =>
  rows.flatMap((row) => ('state' in row.document ? [{ ...keysOf(row), ...row.document } as Copy] : []))
