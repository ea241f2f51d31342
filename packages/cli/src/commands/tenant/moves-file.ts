import { readConfig } from '@meridian/deploy'
import type { TenantOrder } from '@meridian/protocol'
import { readCsv } from '@meridian/tax'
import { linesOf, MeridianError, messageOf, quoted, TENANT_ORDERS_MAX } from '@meridian/topology'
import { parseTenant } from './tenant-path.ts'

const BYTES_MAX = 3 * 1024 * 1024
const COLUMNS_MAX = 1_000
/** Reading stops here. The margin is for titles and repeated headers. */
const ROWS_MAX = 2 * TENANT_ORDERS_MAX
const TOO_MANY = `a job takes at most ${TENANT_ORDERS_MAX} tenants: split the file here`
/** A rule of a printed table, a title of psql's expanded format, or its count of rows in any language. */
const DECORATION = /^(?:(?=.*[-=─═]{2})[-=+|: \u2500-\u257f]+|[-+\u2500-\u257f]+\[ RECORD \d.*|\(\d+[\p{L} ]+\))$/u
/** Lines above the header, such as a title. */
const TITLE_LINES_MAX = 10
const REGION_ID = /^[a-z][a-z\d-]*$/
const NUMBER_OR_UUID = /^(-?\d+|[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12})$/i
/** Headings are compared without case, spaces and punctuation. */
const TENANT = /^(escaped)?tenants?(id|key)?$/
const TARGET = /^(move)?(to|target|dest|destination)(region|owner)?$|^(new|next|desired)(region|owner)$|^regionto$/
const REGION = /^(region|owner)$/
const PRESENT = /^(from|source|current|present|old)(region|owner)?$/
/** As `eu-west` and `us-east-1`. */
const USUAL_REGION = /^(af|ap|ca|eu|il|me|mx|sa|us|asia|europe)(-[a-z]+\d?(-\d)?)?$/i
/** Usual names of a column that has tenants. Any of them could also be a tenant. */
const USUAL_COLUMN =
  /^((.*[_ ])?(id|uuid|slug|key|code|name)|(org|organi[sz]ation|account|customer|company|team|workspace)s?(id)?|(sub)?domain|handle|country|\?column\?)$/i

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
  const lines = linesOf(text)
  const all: Row[] = []
  const onRow = (line: number, cells: readonly string[]): void => {
    if (cells.slice(COLUMNS_MAX).some(Boolean))
      refuse(line, `there are more than ${COLUMNS_MAX} columns: keep only tenant and region`)
    if (all.push({ cells: cells.slice(0, COLUMNS_MAX), line }) > ROWS_MAX)
      refuse(all[TENANT_ORDERS_MAX]?.line ?? line, TOO_MANY)
  }
  // A tenant may begin with "#", so a comment has a space after it.
  readCsv(lines.join('\n'), { delimiters: [',', ';', '\t', '|'], comment: '# ', onRow, refuse })
  const header = headerOf(all)
  // A printed table does not quote its values, so they cannot be read back with certainty.
  const decoration = all.find(
    ({ line }) => line > (header?.line ?? 0) && DECORATION.test(lines[line - 1]?.trim() ?? ''),
  )
  if (decoration !== undefined)
    refuse(
      decoration.line,
      'this is a rule or footer of a printed table: export it with psql --csv -c "select id as tenant from ...". If it is a tenant, put it in quotes',
    )
  const headings = header?.cells ?? ['tenant', 'region']
  const headerText = header?.cells.join()
  const rows = all.filter(({ cells }) => cells.join() !== headerText)
  const below = rows.filter(({ line }) => line > (header?.line ?? 0)).map(({ cells }) => cells)
  const { tenantAt, regionAt } = columnsOf(headings, below, to !== undefined, (what) => refuse(header?.line ?? 1, what))
  const fromAt = headings.map(headingOf).indexOf('from')
  const isEscaped = headingOf(headings[tenantAt] ?? '').startsWith('escaped')
  const tenantOf = (cell: string, line: number): string => {
    try {
      return isEscaped ? parseTenant(cell) : cell
    } catch (error) {
      return refuse(line, messageOf(error))
    }
  }
  const tenants = below.map((cells) => cells[tenantAt] ?? '')
  const moves = rows.flatMap(({ cells, line }): Move[] => {
    const [tenant = '', region = ''] = [cells[tenantAt], cells[regionAt]?.trim().toLowerCase()]
    if (header !== undefined && line < header.line) {
      // Sorting a file puts its header below some of its lines.
      const couldMove = tenant !== '' && (REGION_ID.test(region) || (region === '' && to !== undefined))
      if (!couldMove || isUnlike(tenant, tenants)) return []
      refuse(line, `${quoted(tenant)} is above the header: move it below, or begin the line with "# " if it is a title`)
    }
    const beginsList = header === undefined && line === rows[0]?.line && region === ''
    if (beginsList && (USUAL_COLUMN.test(tenant) || isUnlike(tenant, tenants.slice(1))))
      refuse(
        line,
        `${quoted(tenant)} may be a title or a header: replace it with "tenant", or put that line above it if it is a tenant`,
      )
    if (cells.slice(headings.length).some((cell) => cell !== ''))
      refuse(
        line,
        `there are more columns than ${headings.join(', ')}: name them in a header, or put the tenant in quotes`,
      )
    if (tenant === '') refuse(line, 'this line has no tenant: add it, or remove the line')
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
  if (excess !== undefined) refuse(excess.line, TOO_MANY)
  return moves
}

const headingOf = (cell: string): string => cell.toLowerCase().replaceAll(/[^\p{L}\p{N}]/gu, '')

const matching = (cells: readonly string[], pattern: RegExp): number[] =>
  cells.flatMap((cell, at) => (pattern.test(headingOf(cell)) ? at : []))

const namesTenant = (cells: readonly string[]): boolean => matching(cells, TENANT).length > 0
const namesRegion = (cells: readonly string[]): boolean =>
  matching(cells, TARGET).length + matching(cells, REGION).length > 0

function headerOf(rows: readonly Row[]): Row | undefined {
  const top = rows.slice(0, TITLE_LINES_MAX)
  const kinds = [
    ({ cells }: Row): boolean => namesTenant(cells) && namesRegion(cells),
    ({ cells }: Row): boolean => namesRegion(cells.slice(1)),
    // A title such as "Tenants" may stand right above it.
    ({ cells }: Row, at: number): boolean => namesTenant(cells) && !namesTenant(top[at + 1]?.cells ?? []),
  ]
  return kinds.map((kind) => top.find(kind)).find(Boolean)
}

/** Whether a text is of another form than all these tenants: they are numbers or UUIDs, or only it has several words. */
const isUnlike = (text: string, tenants: readonly string[]): boolean =>
  tenants.length > 0 &&
  ((!NUMBER_OR_UUID.test(text) && tenants.every((each) => NUMBER_OR_UUID.test(each))) ||
    (/\s/.test(text) && !tenants.some((each) => /\s/.test(each))))

/** @param hasTarget the command names the region. Then `regionAt` may be -1 */
function columnsOf(
  headings: readonly string[],
  rows: readonly (readonly string[])[],
  hasTarget: boolean,
  refuse: (what: string) => never,
): { readonly tenantAt: number; readonly regionAt: number } {
  const one = ([first = -1, ...others]: readonly number[], what: string, heading: string): number => {
    const rival = others.find((at) => rows.some((cells) => cells[at]?.toLowerCase() !== cells[first]?.toLowerCase()))
    if (rival === undefined) return first
    const both = [first, rival].map((at) => quoted(headings[at] ?? '')).join(' and ')
    return refuse(`the columns ${both} could both be ${what}: give only the right one the heading "${heading}"`)
  }
  const [tenants, targets, plain] = [matching(headings, TENANT), matching(headings, TARGET), matching(headings, REGION)]
  const tenantAt = one(tenants, 'the tenant', 'tenant')
  if (tenantAt < 0) refuse('no column has the heading "tenant"')
  // "region" is also what an export calls the present region. Then the target is in a column beside it.
  const known = [...tenants, ...plain, ...matching(headings, PRESENT)]
  const regions = new Set(plain.flatMap((at) => rows.map((cells) => cells[at]).filter(Boolean)))
  const mayBeTarget = (at: number): boolean =>
    /region|target|dest|move/i.test(headings[at] ?? '') ||
    rows.some((cells) => regions.has(cells[at]) || USUAL_REGION.test(cells[at] ?? ''))
  const rivals = hasTarget || plain.length === 0 ? [] : [...headings.keys()].filter((at) => !known.includes(at))
  const regionAt = one(
    targets.length > 0 ? targets : [...plain, ...rivals.filter(mayBeTarget)],
    'the region to move to',
    'to',
  )
  if (regionAt < 0 && !hasTarget) refuse('no column has the heading "region": add it, or use --to')
  return { tenantAt, regionAt }
}
