import type { LostTransaction } from '@meridian/protocol'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

/** Characters of a transaction's changes in a table; `--json` and `--sql` print all. */
const CHANGES_CHARS_MAX = 400
/** The first lines of a script, which change no row. */
const PREAMBLE = /^((--|SET|SELECT) .*\n)+/

export function timeOf({ committedWallMs }: LostTransaction): string | null {
  const time = new Date(committedWallMs)
  return committedWallMs > 0 && !Number.isNaN(time.getTime()) ? time.toISOString() : null
}

export const transactionJson = (transaction: LostTransaction) => ({
  id: transaction.id,
  committedAt: timeOf(transaction),
  document: documentOf(transaction.document),
  sql: transaction.sql,
})

const { rawJSON } = JSON as JSON & { rawJSON(this: void, text: string): unknown }

/** Numbers keep their digits: a column may have more than a double holds. What is no JSON stays text. */
function documentOf(text: string): unknown {
  try {
    return JSON.parse(text, (_, value: unknown, { source }: { source?: string } = {}) =>
      typeof value === 'number' && source !== undefined ? rawJSON(source) : value,
    )
  } catch {
    return text
  }
}

export function changesText({ sql, document }: LostTransaction): string {
  const text = sql.replace(PREAMBLE, '') || document
  const cut = text.length > CHANGES_CHARS_MAX ? `${text.slice(0, CHANGES_CHARS_MAX).toWellFormed()} ...` : text
  return printable(cut.replaceAll('\n', ' '))
}

export function transactionLines(transactions: readonly LostTransaction[], layout: Layout): string[] {
  return tableLines(
    [{ title: 'committed' }, { title: 'transaction', wrap: true }, { title: 'changes', wrap: true }],
    transactions.map((each) => [timeOf(each) ?? 'not known', printable(each.id), changesText(each)]),
    layout,
  )
}

/**
 * A script for a person to review, with one block for each transaction, oldest first.
 *
 * @param isCut the list goes on, so its last transaction may lack entries and is left out
 */
export function transactionScript(transactions: readonly LostTransaction[], isCut: boolean): string[] {
  const blocks: LostTransaction[][] = []
  for (const each of transactions) {
    const last = blocks.at(-1)
    if (last?.[0]?.id === each.id) last.push(each)
    else blocks.push([each])
  }
  return (isCut ? blocks.slice(0, -1) : blocks).flatMap((parts) => blockOf(parts))
}

/** @param remark ends the comment above the block */
export function blockOf(parts: readonly LostTransaction[], remark = ''): string[] {
  const [first] = parts
  if (first === undefined) return []
  const head = `-- transaction ${printable(first.id)}, committed ${timeOf(first) ?? 'at an unknown time'}${printable(remark)}`
  if (parts.some(({ sql }) => sql === '')) return [head, '-- Its node gives no SQL: see it with --json.', '']
  const lines = parts.flatMap(({ sql }) => sql.trimEnd().split('\n'))
  if (lines.every((line) => printable(line) === line)) return [head, 'BEGIN;', ...lines, 'COMMIT;', '']
  // Printed as they are, such characters could control the terminal. Escaped, they would be other values.
  const why = '-- It has invisible characters, so it is commented out. Take its exact text from --json.'
  return [head, why, ...lines.map((line) => `-- ${printable(line)}`), '']
}
