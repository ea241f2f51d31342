import { bare } from './cell.ts'
import { isAbsent, isDuration, unitIn } from './duration-text.ts'
import type { Measured, TableReading } from './latency-table.ts'
import type { Label } from './region-names.ts'
import type { Row } from './tables.ts'

/** Why rows are not a table of round trips, and how to correct them. */
export interface ShapeFault {
  readonly line: number
  readonly fault: string
}

/** Headings are compared without case, spaces and punctuation. */
const FROM = /^(region)?(from|source|src|origin)(region)?$/
const TO = /^(region)?(to|target|destination|dest|dst)(region)?$/
/** Headings of times. Those that show the usual time best come first. */
const TIMES = [/median|p50/, /avg|average|mean/, /rtt|roundtrip|oneway|latency|ping|delay|^[muμ]?s$/, /^time|^value/]
const NOT_TIME = /loss|jitter|dev|stamp/
/** Words that tell what a whole table measures. */
const ABOUT_TIME = /rtt|round.?trip|one.?way|latenc|delay|\bping/i
const ABOUT_OTHER = /bandwidth|throughput|[kmg]i?(bit|byte|b)s?(\/s|ps)|loss|jitter|price/i
/** A column that says which figure of a path its row has, and its values for the median. */
const STATISTIC = /^(stat|statistic|percentile|quantile|metric)$/
const MEDIAN = /^(median|p?50|0[.,]50?)$/i
/** A row or column that sums up the others. */
const SUMMARY = /^(total|sum|min|max|avg|average|mean|median)$/i
/** Rows among which the header is searched. */
const TOP_ROWS = 30
const EXAMPLE =
  'write rows such as "us-east,eu-west,70.5" under "from,to,ms", or a matrix with names along the top and down the side'

const isName = (text = ''): boolean => !isAbsent(text) && !isDuration(text)
const filled = ({ cells }: Row): number => cells.filter((cell) => cell !== '').length
const labelOf = (name: string): Label => ({ names: [name] })

/**
 * Reads rows `from, to, time`, or a matrix. Titles above the header are skipped.
 *
 * @param remarks the comments of the file. Like titles, they may name the unit or say "one way"
 * @param above the titles outside the table, the nearest first
 */
export function readShape(given: readonly Row[], remarks: string, above: readonly string[]): TableReading | ShapeFault {
  const used = new Set<number>()
  for (const { cells } of given) for (const [at, cell] of cells.entries()) if (cell !== '') used.add(at)
  const rows = given.map(({ line, cells }) => ({ line, cells: cells.filter((_, at) => used.has(at)) }))
  const top = rows.slice(0, TOP_ROWS)
  const timed = rows.findIndex(({ cells }) => cells.some(isDuration) && cells.some(isName))
  const first = rows[timed]
  if (first === undefined)
    return { line: rows[0]?.line ?? 1, fault: `no row has a name and a plain number in separate cells: ${EXAMPLE}` }

  const named = top.findIndex(({ cells }) => [FROM, TO].every((end) => cells.some((cell) => end.test(bare(cell)))))
  const seconds = rows.slice(timed, timed + TOP_ROWS).map(({ cells }) => cells[1])
  const isList = named >= 0 || seconds.filter(isName).length * 2 > seconds.length
  // A list may have no header, and no time in its first row. The first rows of a lower half have only a name.
  const names = new Set(isList ? rows.slice(timed).flatMap(({ cells }) => cells.slice(0, 2)) : [])
  const isHeader = (row: Row): boolean =>
    isList ? filled(row) > 2 && !row.cells.slice(0, 2).some((cell) => names.has(cell)) : row.cells.slice(1).some(isName)
  const at = named >= 0 ? named : top.slice(0, timed).findLastIndex(isHeader)
  const [head, body] = [rows[at], rows.slice(at + 1)]
  if (head === undefined && (!isList || filled(first) > 3))
    return { line: first.line, fault: `the columns have no names: ${EXAMPLE}` }
  const header = head ?? { line: first.line, cells: ['from', 'to', 'time'] }
  const width = header.cells.length
  const long = body.find(({ cells }) => cells.slice(width).some(isDuration))
  if (long !== undefined) return { line: long.line, fault: unevenRow(long, width, 'name each column') }

  const read = isList ? readList(header, body) : readMatrix(header, body)
  if ('fault' in read) return read
  const titles = rows.slice(0, at < 0 ? timed : at).flatMap(({ cells }) => cells)
  const other = otherSubject([read.heading, ...titles, ...above])
  if (other !== undefined)
    return {
      line: header.line,
      fault: `this table is about "${other}": if it has round trips, write "rtt" in its header`,
    }
  const words = [read.heading, ...titles, remarks].join('\n')
  return {
    measured: read.measured,
    unit: unitIn(words) ?? 1,
    way: wayIn(read.heading) ?? wayIn(words),
    column: isList && width > 3 ? read.heading : undefined,
  }
}

/** The heading that says that a table has no times, such as `Gbit/s`. The first that names any subject decides. */
function otherSubject(headings: readonly string[]): string | undefined {
  for (const heading of headings) {
    if (ABOUT_TIME.test(heading)) return undefined
    if (ABOUT_OTHER.test(heading)) return heading
    if (unitIn(heading) !== undefined) return undefined
  }
  return undefined
}

const wayIn = (text: string): TableReading['way'] =>
  /one.?way/i.test(text) ? 'one way' : /rtt|round.?trip|\bping\b/i.test(text) ? 'round trip' : undefined

const unevenRow = ({ cells }: Row, width: number, advice: string): string =>
  `this row has ${cells.length} cells, but the header has ${width}: ${advice}`

/** `heading` is the one that describes the times. */
type Times = { readonly measured: readonly Measured[]; readonly heading: string } | ShapeFault

function readList(head: Row, all: readonly Row[]): Times {
  const headings = head.cells.map(bare)
  const refuse = (fault: string): ShapeFault => ({ line: head.line, fault })
  const endAt = (pattern: RegExp): number => {
    // Beside `source_region`, `source` is an address.
    const region = headings.findIndex((heading) => pattern.test(heading) && heading.includes('region'))
    return region >= 0 ? region : headings.findIndex((heading) => pattern.test(heading))
  }
  const [fromAt, toAt] = endAt(FROM) >= 0 && endAt(TO) >= 0 ? [endAt(FROM), endAt(TO)] : [0, 1]
  const statisticAt = headings.findIndex((heading) => STATISTIC.test(heading))
  const isMixed = new Set(all.map(({ cells }) => cells[statisticAt]).filter(Boolean)).size > 1
  const body = isMixed ? all.filter(({ cells }) => MEDIAN.test(cells[statisticAt] ?? '')) : all
  if (body.length === 0) return refuse(`the column "${head.cells[statisticAt]}" has no "median": keep one statistic`)
  const numeric = headings.flatMap((heading, at) => {
    const isOther = [fromAt, toAt, statisticAt].includes(at) || NOT_TIME.test(heading)
    return !isOther && body.some(({ cells }) => isDuration(cells[at] ?? '')) ? at : []
  })
  const known = TIMES.map((pattern) => numeric.filter((at) => pattern.test(headings[at] ?? '')))
  const [timeAt, rival] = known.find((columns) => columns.length > 0) ?? (headings.length === 3 ? numeric : [])
  if (timeAt === undefined)
    return refuse('no column of numbers is named "ms": name it so, or give a matrix only one column of names')
  if (rival !== undefined)
    return refuse(`"${head.cells[timeAt]}" and "${head.cells[rival]}" could both be the time: name one "median"`)

  const measured: Measured[] = []
  for (const row of body) {
    const { line, cells } = row
    const [from = '', to = '', text] = [cells[fromAt], cells[toAt], cells[timeAt]]
    // A title, a footer or a total names one end at most.
    if (to === '' || /^[-=: ]+$/.test(to) || text === undefined || (from === '' && !isDuration(text))) continue
    if (from === head.cells[fromAt] && to === head.cells[toAt]) continue
    if (from === '') return { line, fault: 'this row does not name its source region: write both ends in each row' }
    if (cells.length <= (numeric.at(-1) ?? 0))
      return { line, fault: unevenRow(row, headings.length, 'write - in each cell without a value') }
    measured.push({ from: labelOf(from), to: labelOf(to), text, line })
  }
  if (measured.length === 0) return refuse(`no row names both ends: ${EXAMPLE}`)
  return { measured, heading: head.cells[timeAt] ?? '' }
}

function readMatrix(head: Row, body: readonly Row[]): Times {
  const [corner = ''] = head.cells
  const rows = body.filter(({ cells: [name = '', ...times] }, at) => {
    const isRegion = name === head.cells[at + 1] || times.some(isDuration)
    return isRegion && name !== '' && name !== corner && !SUMMARY.test(name)
  })
  if (body.some(({ cells }) => cells[0] === corner && corner !== '' && cells.join() !== head.cells.join()))
    return { line: head.line, fault: 'the header has no cell above the names of the rows: begin it with "region"' }
  const unnamed = rows.find(({ cells }) => isDuration(cells[0] ?? ''))
  if (unnamed !== undefined) return { line: unnamed.line, fault: 'a row of a matrix must begin with its region' }
  const sides = new Set(rows.map(({ cells }) => cells[0]))
  const columns = head.cells.flatMap((name, at) => {
    // A single word may be a wrong time. A column of words is about something else.
    const texts = sides.has(name) ? [] : rows.map(({ cells }) => cells[at] ?? '').filter((text) => !isAbsent(text))
    const isRegion = texts.length < 2 || texts.some(isDuration)
    return at > 0 && isRegion && name !== '' && !SUMMARY.test(name) ? { at, to: labelOf(name) } : []
  })
  if (columns.every(({ at }) => TIMES.some((pattern) => pattern.test(bare(head.cells[at] ?? '')))))
    return { line: head.line, fault: `each row names only one region: ${EXAMPLE}` }

  // A short row may lack its last cells, its first, or that of its own region. A spreadsheet fills it with empty cells.
  const last = columns.at(-1)?.at ?? 0
  const isFilled = rows.every(({ cells }) => !cells[last])
  const shapes = rows.map(({ line, cells }) => ({
    line,
    cells: isFilled ? cells.slice(0, cells.findLastIndex(Boolean) + 1) : cells,
    own: head.cells.indexOf(cells[0] ?? ''),
  }))
  const isLowerHalf = shapes.every(({ cells, own }, at) => cells.length <= (own < 0 ? at + 1 : own) + 1)
  const unclear = shapes.find(
    ({ cells, own }) =>
      cells.length > 1 && cells.length <= last && !cells.some(isAbsent) && !/^0([.,]0+)?$/.test(cells[own] ?? ''),
  )
  if (unclear !== undefined && !isLowerHalf)
    return { line: unclear.line, fault: unevenRow(unclear, last + 1, 'write - in each cell without a value') }

  const measured = rows.flatMap(({ line, cells }) => {
    const from = labelOf(cells[0] ?? '')
    return columns
      .filter(({ at }) => at < cells.length)
      .map(({ at, to }) => ({ from, to, text: cells[at] ?? '', line }))
  })
  return { measured, heading: corner }
}
