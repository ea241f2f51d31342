import { isDeepStrictEqual } from 'node:util'
import type { KeyRange } from '@meridian/topology'
import { byStart, keysOf, minus } from '../../src/db/key-sets.ts'
import type { Copy } from '../../src/stored/state.ts'

/** A row of `meridian.copy`. Its document has no keys. */
export interface CopyRow extends KeyRange {
  readonly document: object
  readonly version: number
}

/** As `meridian.put_copy`: equal neighbours become one row. */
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
