import { sum } from '@meridian/topology'
import type { Paint, Tone } from './paint.ts'

export interface Column {
  readonly title: string
  readonly align?: 'left' | 'right'
  /** May wrap onto further lines when the table is too wide. Other columns wrap only when that is not enough. */
  readonly wrap?: boolean
}

/** Printable text: cells are not escaped here. */
export type Cell = string | { readonly text: string; readonly tone: Tone }

/** Where text is printed. */
export interface Layout {
  /** Characters per line; infinite when the output is not a terminal, so that programs get one line per row. */
  readonly width: number
  readonly paint: Paint
}

const GAP = 2
const WRAPPED_WIDTH_MIN = 6
const ELLIPSIS = '…'

/**
 * Lines of a table no wider than the layout, `indent` included. Long cells wrap and are never cut: two names that are
 * cut could look the same. Columns with `wrap` get narrower first, the widest of them before the others.
 */
export function tableLines(
  columns: readonly Column[],
  rows: readonly (readonly Cell[])[],
  layout: Layout,
  indent = 0,
): string[] {
  const natural = columns.map((column, at) =>
    rows.reduce((most, row) => Math.max(most, lengthOf(textOf(row[at] ?? ''))), lengthOf(column.title)),
  )
  const widths = fit(natural, columns, layout.width - indent - GAP * (columns.length - 1))
  const linesOf = (cells: readonly Cell[], tone: Tone | undefined): string[] => {
    const broken = columns.map((_, at) => wrapText(textOf(cells[at] ?? ''), widths[at] ?? 1))
    const height = Math.max(1, ...broken.map((lines) => lines.length))
    return Array.from({ length: height }, (_, line) => {
      const painted = columns.map((column, at) => {
        const text = broken[at]?.[line] ?? ''
        const gap = ' '.repeat(Math.max(0, (widths[at] ?? 0) - lengthOf(text)))
        const body = text === '' ? '' : layout.paint(tone ?? toneOf(cells[at] ?? ''), text)
        if (column.align === 'right') return gap + body
        return at === columns.length - 1 ? body : body + gap
      })
      return (' '.repeat(indent) + painted.join(' '.repeat(GAP))).trimEnd()
    })
  }
  const titles = columns.map((column) => column.title)
  return [...linesOf(titles, 'faint'), ...rows.flatMap((row) => linesOf(row, undefined))]
}

/** Number of rows to print at once: `max` on a terminal, all of them for a program. */
export const rowsShown = ({ width }: Layout, max: number): number => (Number.isFinite(width) ? max : width)

/** At most `width` characters; the last one is an ellipsis when text was cut. */
export function cutTo(text: string, width: number): string {
  const chars = Array.from(text)
  return chars.length <= width ? text : chars.slice(0, Math.max(0, width - 1)).join('') + ELLIPSIS
}

/** Lines of at most `width` characters, broken at spaces; a longer word is broken after a hyphen, if it has one. */
export function wrapText(text: string, width: number): string[] {
  if (text.length <= width) return [text]
  const lines: string[] = []
  let current: string | undefined
  for (const word of text.split(' ')) {
    if (current !== undefined && lengthOf(current) + 1 + lengthOf(word) <= width) {
      current = `${current} ${word}`
      continue
    }
    if (current !== undefined) lines.push(current)
    const pieces = piecesOf(word, Math.max(1, width))
    lines.push(...pieces.slice(0, -1))
    current = pieces.at(-1) ?? ''
  }
  return [...lines, current ?? '']
}

function piecesOf(word: string, width: number): string[] {
  const pieces: string[] = []
  let rest = Array.from(word)
  while (rest.length > width) {
    const hyphen = rest.slice(0, width).findLastIndex((char) => /[-,/_.]/.test(char))
    const end = hyphen > 0 ? hyphen + 1 : width
    pieces.push(rest.slice(0, end).join(''))
    rest = rest.slice(end)
  }
  return [...pieces, rest.join('')]
}

function fit(natural: readonly number[], columns: readonly Column[], available: number): number[] {
  const widths = [...natural]
  const excess = () => sum(widths) - available
  shrink(widths, (at) => columns[at]?.wrap === true, WRAPPED_WIDTH_MIN, excess)
  shrink(widths, () => true, 1, excess)
  return widths
}

/** Narrows the widest of the chosen columns step by step, down to the width of the next widest. */
function shrink(widths: number[], chosen: (at: number) => boolean, least: number, excess: () => number): void {
  for (let over = excess(); over > 0; over = excess()) {
    const candidates = [...widths.keys()].filter((at) => chosen(at) && (widths[at] ?? 0) > least)
    if (candidates.length === 0) return
    const widest = Math.max(...candidates.map((at) => widths[at] ?? 0))
    const alike = candidates.filter((at) => widths[at] === widest)
    const next = Math.max(least, ...candidates.map((at) => widths[at] ?? 0).filter((size) => size < widest))
    const share = Math.ceil(over / alike.length)
    for (const at of alike) widths[at] = Math.max(next, widest - share)
  }
}

const textOf = (cell: Cell): string => (typeof cell === 'string' ? cell : cell.text)
const toneOf = (cell: Cell): Tone => (typeof cell === 'string' ? 'plain' : cell.tone)
const SURROGATE = /[\ud800-\udfff]/
const lengthOf = (text: string): number => (SURROGATE.test(text) ? Array.from(text) : text).length
