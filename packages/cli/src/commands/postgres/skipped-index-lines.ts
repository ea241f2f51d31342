import type { SkippedIndex } from '@meridian/postgres'
import { printable } from '../../print/printable.ts'
import { wrapText } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'
import { WIDTH_MAX } from './finding-lines.ts'

const INDENT = '  '

/** Each reason why unique indexes get no claims, with their names. An index that several databases have is named once. */
export function skippedIndexLines({ width }: Layout, skipped: readonly SkippedIndex[]): string[] {
  return [...Map.groupBy(skipped, ({ reason }) => reason)].flatMap(([reason, some]) => {
    const names = printable([...new Set(some.map(({ index }) => index))].join(', '))
    return [
      `Not claimed, because ${reason}:`,
      ...wrapText(names, Math.min(width, WIDTH_MAX) - INDENT.length).map((line) => INDENT + line),
    ]
  })
}
