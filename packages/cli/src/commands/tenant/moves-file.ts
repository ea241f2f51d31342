import { readConfig } from '@meridian/deploy'
import type { TenantOrder } from '@meridian/protocol'
import { MeridianError, messageOf, quoted, TENANT_ORDERS_MAX } from '@meridian/topology'
import { CsvError, parse } from 'csv-parse/sync'
import { parseTenant } from './tenant-path.ts'

const BYTES_MAX = 3 * 1024 * 1024
const DELIMITERS = [',', ';', '\t', '|']
/** Lines above the header, such as a title. */
const TITLE_LINES_MAX = 10
/** Headings, the best first, as `headingOf` gives them. */
const TENANT = ['tenant', 'tenantid', 'tenants', 'escapedtenant']
const REGION = ['to', 'target', 'destination', 'newowner', 'newregion', 'targetregion', 'region', 'owner']
const REGION_ID = /^[a-z][a-z\d-]*$/

export type Move = Pick<TenantOrder, 'tenant' | 'owner' | 'line' | 'from'>
interface Row {
  readonly cells: readonly string[]
  readonly line: number
}

export const readMoves = async (file: string, to: string | undefined): Promise<Move[]> =>
  parseMoves(await readConfig(file, BYTES_MAX), file, to)

/**
 * Reads lines of tenant and region. With a header, columns may have any order, and others are ignored. The server judges the values.
 *
 * @param to the region of lines without one
 * @throws MeridianError CONFIG_INVALID with the line
 */
export function parseMoves(text: string, file: string, to?: string): Move[] {
  const refuse = (line: number, what: string): never => {
    throw new MeridianError('CONFIG_INVALID', `${file}:${line} ${what}`, { details: { file } })
  }
  if (text.includes('\0')) refuse(1, 'this is not text: save the table as CSV')
  const rows = rowsOf(text.replace(/\r+\n|\r/g, '\n'), refuse)
  const isHeader = ({ cells }: Row): boolean => columnOf(cells, TENANT) >= 0 || columnOf(cells.slice(1), REGION) >= 0
  const isWhole = ({ cells }: Row): boolean => isHeader({ cells, line: 0 }) && columnOf(cells, REGION) >= 0
  const header = rows.slice(0, TITLE_LINES_MAX).find(isWhole) ?? rows.slice(0, 1).find(isHeader)
  const headings = header?.cells ?? ['tenant', 'region']
  const named = headings.flatMap((cell, at) => (cell === '' ? [] : at))
  const other = (than: number): number => (named.length === 2 ? (named.find((at) => at !== than) ?? -1) : -1)
  const regionAt = columnOf(headings, REGION)
  const fromAt = columnOf(headings, ['from'])
  const tenantAt = columnOf(headings, TENANT) < 0 ? other(regionAt) : columnOf(headings, TENANT)
  if (tenantAt < 0) refuse(header?.line ?? 1, 'no column has the heading "tenant"')
  if (regionAt < 0 && to === undefined)
    refuse(header?.line ?? 1, 'no column has the heading "region": add it, or use --to')
  const tenantOf = (cell: string, line: number): string => {
    try {
      return headingOf(headings[tenantAt] ?? '') === 'escapedtenant' ? parseTenant(cell) : cell
    } catch (error) {
      return refuse(line, messageOf(error))
    }
  }
  const moves = rows.flatMap(({ cells, line }): Move[] => {
    const [tenant = '', region = ''] = [cells[tenantAt], cells[regionAt]?.trim().toLowerCase()]
    if (header !== undefined && (cells.join() === headings.join() || (line < header.line && !REGION_ID.test(region))))
      return []
    if (cells.slice(headings.length).some((cell) => cell !== ''))
      refuse(
        line,
        `there are more columns than ${headings.join(', ')}: name them in a header, or put the tenant in quotes`,
      )
    if (region !== '' && to !== undefined && region !== to) refuse(line, `${quoted(region)} differs from --to ${to}`)
    const from = cells[fromAt]?.toLowerCase() ?? ''
    return [
      {
        ...(REGION_ID.test(from) && { from }),
        tenant: tenantOf(tenant, line),
        owner: region || (to ?? refuse(line, `${quoted(tenant)} has no region: add one, or use --to`)),
        line,
      },
    ]
  })
  if (moves.length === 0) refuse(1, 'no tenant is named, so nothing moves. A line is like 42,eu-west')
  const excess = moves[TENANT_ORDERS_MAX]
  if (excess !== undefined) refuse(excess.line, `a job takes at most ${TENANT_ORDERS_MAX} tenants: split the file here`)
  return moves
}

const headingOf = (cell: string): string => cell.toLowerCase().replace(/[\s_-]/g, '')

const columnOf = (cells: readonly string[], headings: readonly string[]): number =>
  headings.map((heading) => cells.map(headingOf).indexOf(heading)).find((at) => at >= 0) ?? -1

/** Rows that are neither empty nor a comment. A tenant may begin with "#", so a comment has a space after it. */
function rowsOf(text: string, refuse: (line: number, what: string) => never): Row[] {
  const [, said] = /^sep=(.)\n/i.exec(text) ?? []
  const body = said === undefined ? text : text.slice('sep=,'.length)
  const lines = body.replace(/"[^"]*"|^# .*/gm, '').split('\n')
  const linesWith = (mark: string): number => lines.filter((line) => line.trim().includes(mark)).length
  const delimiter = said ?? DELIMITERS.toSorted((a, b) => linesWith(b) - linesWith(a))[0] ?? ','
  const rows: Row[] = []
  try {
    parse(body, {
      delimiter,
      comment: '# ',
      comment_no_infix: true,
      relax_column_count: true,
      relax_quotes: true,
      trim: true,
      on_record: (cells: string[], { lines: line }) => {
        if (cells.some((cell) => cell !== '')) rows.push({ cells, line })
        return null
      },
    })
  } catch (error) {
    if (!(error instanceof CsvError)) throw error
    refuse(
      (rows.at(-1)?.line ?? 0) + 1,
      'a quotation mark is not closed, or text follows it: write "" for the mark itself',
    )
  }
  return rows
}
