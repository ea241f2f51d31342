import { formatTable } from '../../db/quoting.ts'
import { viaColumns } from '../../db/tables-file.ts'
import { isDangerous, OTHERS_SPREAD, SPREADS } from './doubts.ts'
import type { Inspection } from './inspect.ts'
import type { TableKind } from './table-kinds.ts'

// Prints the result of `meridian postgres inspect` as a tables file: the YAML file that says how each table is distributed
// over the regions. The user edits it, and passes it to `meridian postgres adopt`, which asks about any REVIEW comment that
// is left.

/** For each kind of table: the kind, its key in the file, and the comment above that section. */
const SECTIONS = [
  ['tenant', 'tables', 'Rows move with their tenant. With "via", the column is added, and filled from the parent.'],
  ['directory', 'directory', 'Rows belong to tenants, but every region has a copy, whatever their residency.'],
  ['global', 'global', 'One region writes them, and every region has a copy.'],
  ['local', 'local', 'Never copied: each region has its own rows.'],
  ['shared', 'shared', 'The same in every region, but not streamed.'],
] as const
/** The comments of a section are aligned behind its longest entry. Entries longer than this do not count. */
const ENTRY_CHARS_MAX = 56

/** The order within a section. The tables that share one mark come last, and the dangerous marks first. */
const rankOf = ({ kind, doubt }: TableKind): number => (isDangerous(kind, doubt) ? 0 : doubt === SPREADS ? 2 : 1)

/** The marks of an inspection: the tables with a dangerous one, and the number of all. */
export function marksOf({ tables }: Inspection): { dangerous: TableKind[]; count: number } {
  const doubted = tables.filter(({ doubt }) => doubt !== undefined)
  const own = doubted.filter(({ doubt }) => doubt !== SPREADS)
  return {
    dangerous: own.filter(({ kind, doubt }) => isDangerous(kind, doubt)),
    count: own.length + Number(own.length < doubted.length),
  }
}

/** The tables file, with the reason for each table in a comment. */
export function tablesFileText({ keyspace, tenant, column, tables, randomKeys }: Inspection): string {
  const sections = SECTIONS.flatMap(([kind, key, meaning]) => {
    const entries = tables
      .filter((table) => table.kind === kind)
      .toSorted((a, b) => rankOf(a) - rankOf(b))
      .map((table) => [table, entryOf(table, column)] as const)
    const width = Math.max(0, ...entries.map(([, { length }]) => length).filter((length) => length <= ENTRY_CHARS_MAX))
    // A `doubt` is something that the catalog cannot show, and a person should decide. A `problem` says why the table's
    // definition must change before it can have this kind.
    const firstOther = entries.findIndex(([{ doubt }]) => doubt === SPREADS)
    const lines = entries.flatMap(([{ reason, doubt, problem }, entry], at) => [
      ...(at === firstOther ? [`  ${comment(`REVIEW: ${OTHERS_SPREAD}`)}`] : []),
      `  - ${entry.padEnd(width)} ${comment(reason)}`,
      ...(doubt === undefined || doubt === SPREADS
        ? []
        : [`    ${comment(`REVIEW${isDangerous(kind, doubt) ? ' FIRST' : ''}: ${doubt}`)}`]),
      ...(problem === undefined ? [] : [`    ${comment(`CANNOT FIT: ${problem}`)}`]),
    ])
    return lines.length === 0 ? [] : ['', comment(meaning), `${key}:`, ...lines]
  })
  // A claim is a global row that keeps a value unique across regions. Random keys do not collide, so they can do without.
  const exempt = randomKeys.map((index) => `    - ${entryOf(index, column)} ${comment(index.reason)}`)
  const why = comment(
    'These keys look random, so they get no claims. Delete a line if clients or imports choose its values.',
  )
  const claims = exempt.length === 0 ? [] : ['', why, 'claims:', '  exempt:', ...exempt]
  const head = comment(
    `Written by meridian postgres inspect, with the tenant ${tenant}. Read it, and change what is wrong.`,
  )
  const marks = tables.some(({ doubt }) => doubt !== undefined)
    ? [comment('adopt asks about the marked tables. Delete a mark when you have decided.')]
    : []
  return [
    head,
    ...marks,
    `keyspace: ${scalar(keyspace)}`,
    `column: ${scalar(column)}`,
    ...sections,
    ...claims,
    '',
  ].join('\n')
}

/**
 * Writes a table or index as its plain name if that says everything, and otherwise as a YAML mapping. `via` has the foreign key
 * columns through which a table takes its tenant from a parent row.
 *
 * @param usual the file's default tenant column
 */
function entryOf(table: Pick<TableKind, 'schema' | 'name' | 'column' | 'via'>, usual: string): string {
  const { schema, name, column = usual, via } = table
  if (column === usual && via === undefined && !`${schema}${name}`.includes('.')) return scalar(formatTable(table))
  const fields = {
    ...(schema !== 'public' && { schema }),
    name,
    ...(column !== usual && { column }),
  }
  const pairs = Object.entries(fields).map(([key, text]) => `${key}: ${scalar(text)}`)
  const parents = viaColumns(table).map(scalar).join(', ')
  if (via !== undefined) pairs.push(`via: ${typeof via === 'string' ? parents : `[${parents}]`}`)
  return `{ ${pairs.join(', ')} }`
}

/** Escapes the characters that could end a line, or control the terminal. */
const visible = (text: string): string =>
  text.replaceAll(/[\p{C}\u2028\u2029]/gu, (char) => {
    const code = (char.codePointAt(0) ?? 0).toString(16)
    return code.length > 4 ? `\\U${code.padStart(8, '0')}` : `\\u${code.padStart(4, '0')}`
  })

const comment = (text: string): string => `# ${visible(text)}`

/** Writes a YAML string. It has no quotes only if every YAML reader takes it as text. */
const scalar = (text: string): string =>
  /^(?!(true|false|null|yes|no|on|off|y|n)$)[a-z_][\w.-]*$/i.test(text) ? text : visible(JSON.stringify(text))
