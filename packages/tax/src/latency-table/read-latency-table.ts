import { stripVTControlCharacters } from 'node:util'

import { linesOf } from '@meridian/topology'

import { readCsv } from '../csv-rows.ts'
import { LatencyTable } from './latency-table.ts'
import { readShape } from './table-shape.ts'
import { Tables } from './tables.ts'
import { PING_AVERAGE, readIperf, readPing } from './tool-output.ts'
import { readTree } from './tree-table.ts'

export const TABLE_CHARS_MAX = 1 << 24
const LINES_MAX = 250_000
/** Only for CSV, whose parser cannot be stopped within a line. */
const LINE_CHARS_MAX = 200_000
/** Comments may name the unit. Only their beginning is searched for it. */
const REMARK_CHARS_MAX = 5_000

export interface TableOptions {
  /** True for one-way delays, false for round trips. By default, the words in the table decide. */
  readonly oneWay?: boolean
}

/**
 * Reads round trips from CSV, Markdown, HTML, JSON, YAML, or the output of `ping` or `iperf3 --json`. A table has rows
 * `from, to, ms`, or is a matrix.
 *
 * @param file name of the file in messages
 * @throws MeridianError CONFIG_INVALID, `file:line what`, if the text has no table
 */
export async function readLatencyTable(text: string, file: string, options: TableOptions = {}): Promise<LatencyTable> {
  const tables = new Tables(file)
  // A copied table may have terminal colours, or a code fence around it.
  const lines = linesOf(
    stripVTControlCharacters(text)
      .replaceAll(/^```.*/gm, '')
      .trimEnd(),
  )
  if (lines.length > LINES_MAX) tables.refuse(1, `more than ${LINES_MAX} lines: leave only round trips in the file`)
  await parse(lines, file, tables)
  const remarks = lines
    .flatMap((line) => (line.startsWith('#') ? line.slice(1).trim() : []))
    .join('\n')
    .slice(0, REMARK_CHARS_MAX)
  // A page may spread its round trips over several tables, and have others about something else.
  const shapes = tables.all
    .filter((rows) => rows.length > 0)
    .map((rows) => readShape(rows, remarks, tables.titles.get(rows) ?? []))
  const readings = shapes.filter((shape) => 'measured' in shape)
  if (readings.length > 0) return new LatencyTable(file, readings, options.oneWay)
  const first = shapes.find((shape) => 'fault' in shape)
  return tables.refuse(first?.line ?? 1, first?.fault ?? 'there is no table: write rows such as "us-east,eu-west,70.5"')
}

/** A pipe has no telling name, so the text shows the format. */
async function parse(lines: readonly string[], file: string, tables: Tables): Promise<void> {
  const text = lines.join('\n')
  const rule = lines.findIndex((line) => line.includes('|') && line.includes('-') && /^[\s|:-]+$/.test(line))
  if (PING_AVERAGE.test(text)) readPing(text, tables)
  else if (text.includes('"connecting_to"')) readIperf(text, tables)
  else if (/^\s*[[{]/.test(text) || /\.(json|ya?ml)$/i.test(file)) readTree(text, tables)
  // Every server imports this package, and none of them needs the parsers of markup.
  else if (/<(table|html|!doctype)[\s>]/i.test(text)) (await import('./markup-tables.ts')).readHtml(text, tables)
  else if (rule >= 0) {
    // The parser hands out no row before it has read all.
    tables.checkWidth(rule, lines[rule]?.match(/-+/g)?.length ?? 0)
    ;(await import('./markup-tables.ts')).readMarkdown(text, tables)
    if (tables.all.flat().length === 0) tables.refuse(rule + 1, 'this rule needs a header with as many cells above it')
  } else {
    const long = lines.findIndex((line) => line.length > LINE_CHARS_MAX)
    if (long >= 0) tables.refuse(long + 1, `a line of more than ${LINE_CHARS_MAX} characters: this is not CSV`)
    // Beside another delimiter, a comma is a decimal mark.
    readCsv(text, { delimiters: ['\t', ';', '|', ','], comment: '#', onRow: tables.add, refuse: tables.refuse })
  }
}
