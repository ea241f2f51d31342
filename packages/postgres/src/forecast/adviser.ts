// Works out which change of the schema would let a region answer a statement by itself. It tries each change on the proxy's own
// analyzer, with a catalog in which the change has been made, so the advice follows the rules of routing as they are.
//
// For example, `select * from memberships where user_id = $1` may reach any tenant, so a region that lacks a restricted tenant
// must ask another. If `memberships` were a directory table, which every region has in full, it would reach none.

import { NO_TENANT } from '../db/keys.ts'
import { quoteTable } from '../db/quoting.ts'
import type { StatementAnalysis } from '../statements/analysis.ts'
import { Analyzer } from '../statements/analyzer.ts'
import type { StoredCatalog } from '../statements/catalog-sql.ts'
import { parseCatalog } from '../statements/catalog.ts'
import type { Catalog, Table } from '../statements/catalog.ts'
import { addKeySql, missingIndexes, possibleParents, suggestedKeys } from './missing-keys.ts'
import type { MissingKey } from './missing-keys.ts'
import { mayProbesNarrow } from './narrowing.ts'
import { remedy } from './remedies.ts'
import type { Remedy } from './remedies.ts'

/** How often a statement needs another region, in a database that lacks some tenants. */
export const RISK = {
  /** It names its tenants, or uses none. */
  none: 0,
  /** Only for a deleted row or for another region's tenant: it names rows by their ids, or global rows lead to them. */
  rare: 1,
  /** Whenever it finds nothing: it searches a unique name or token. */
  onMiss: 2,
  always: 3,
} as const

function riskOf(analysis: StatementAnalysis): number {
  const { reach, pins } = analysis
  if (reach === 'open') return mayProbesNarrow(analysis, 'local') ? RISK.rare : RISK.always
  // A reusable key is neither a generated id nor a UUID. But a number, or a text in a column `id`, is
  // the id of a row that the application has seen.
  if (pins.some(({ key, type }) => key?.isReusable === true && type === 'text' && key.column !== 'id'))
    return RISK.onMiss
  return pins.some(({ key }) => key) ? RISK.rare : RISK.none
}

/** Whether a change of the schema has made a statement need other regions less often. */
export const isBetter = (after: StatementAnalysis, before: StatementAnalysis): boolean =>
  riskOf(after) < riskOf(before) || (before.touches.has('tenant') && !after.touches.has('tenant'))

const SEVERAL_OWNERS =
  "Its rows have several owners. Read each tenant in a statement of its own, which can mean switching off an ORM's batch fetching."

/** A table that would take more tables than this into the directory, with its children, is content and no index of tenants. */
const DIRECTORY_TABLES_MAX = 10

/** The changes of one trial. */
interface Changes {
  readonly directory: readonly Table[]
  readonly keys: readonly MissingKey[]
}

const WORD = /"((?:[^"]|"")+)"|[A-Za-z_\x80-\uffff][\w$\x80-\uffff]*/g
const wordsOf = (sql: string): string[] =>
  Array.from(sql.matchAll(WORD), ([word, quoted]) => quoted?.replaceAll('""', '"') ?? word.toLowerCase())

const usesHome = ({ writes, locks }: StatementAnalysis): boolean => writes.has('global') || locks.has('global')

/** Advises on the statements of one version of a schema. */
export class Adviser {
  readonly #stored: StoredCatalog
  readonly #catalog: Catalog
  readonly #analyzer: Analyzer
  readonly #pause: () => Promise<void>

  /** @param pause called before each analysis, so that the caller can limit the share of its time that advice takes */
  constructor(catalogJson: string, pause: () => Promise<void>) {
    this.#stored = JSON.parse(catalogJson) as StoredCatalog
    this.#catalog = parseCatalog(this.#stored)
    this.#analyzer = new Analyzer(this.#catalog)
    this.#pause = pause
  }

  /** Analyzes a shape (SQL without its literals) under this schema. Returns undefined if that is too much work. */
  async analyze(shape: string): Promise<StatementAnalysis | undefined> {
    await this.#pause()
    return this.#analyzer.analyzeBriefly(shape)?.analysis
  }

  /**
   * Returns the changes that the statement needs, all of them, to need other regions less often. A key is preferred to a
   * directory table, because it lets no row leave its region. If no change helps, the remedy is a condition in the statement.
   *
   * @param cause the name of the statement's need, route or refusal
   */
  async remediesFor(analysis: StatementAnalysis, cause: string): Promise<Remedy[]> {
    const { tables, words } = this.#namesIn(analysis.shape)
    const risk = riskOf(analysis)
    // A statement that names its rows normally needs no change. But if it was refused, these rows had several owners.
    const namesRows = risk < RISK.onMiss
    if (namesRows && cause !== 'no-complete-copy') return [conditionFor(analysis, tables)]
    const indexes = namesRows ? [] : missingIndexes(analysis, this.#catalog)
    if (indexes.length > 0)
      return indexes.map((sql) => remedy('index', 'Add a unique index, by which a region can find the row.', { sql }))

    const helps = async (changes: Changes): Promise<boolean> => {
      const changed = await this.#analyzeWith(analysis.shape, changes)
      return changed !== undefined && (namesRows ? !changed.touches.has('tenant') : riskOf(changed) < risk)
    }
    // Only the home writes a directory table, so a table that the statement writes or locks is no candidate.
    const readOnly: Table[] = []
    const onlyReads = !analysis.writes.has('tenant') && !analysis.locks.has('tenant')
    for (const table of tables) {
      if (this.#withChildren([table]).length > DIRECTORY_TABLES_MAX) continue
      const changed = onlyReads ? analysis : await this.#analyzeWith(analysis.shape, { directory: [table], keys: [] })
      if (changed !== undefined && (onlyReads || !usesHome(changed))) readOnly.push(table)
    }
    const keys = [
      ...suggestedKeys(analysis, this.#catalog, tables, words),
      ...possibleParents(this.#catalog, tables, words),
    ]
    let changes: Changes = { directory: readOnly, keys }
    if (!(await helps(changes))) return [namesRows ? remedy('other', SEVERAL_OWNERS) : conditionFor(analysis, tables)]

    // Take back each change that the statement can do without, beginning with the tables that would expose the most columns.
    const exposed = (table: Table): number => this.#withChildren([table]).flatMap(columnsOf).length
    // A key to a table helps only once that table has left the directory, so this is repeated.
    for (let before = Infinity; changes.directory.length < before;) {
      before = changes.directory.length
      for (const table of changes.directory.toSorted((a, b) => exposed(b) - exposed(a))) {
        const fewer = { ...changes, directory: changes.directory.filter((each) => each !== table) }
        if (await helps(fewer)) changes = fewer
      }
    }
    for (const key of changes.keys) {
      const fewer = { ...changes, keys: changes.keys.filter((each) => each !== key) }
      if (await helps(fewer)) changes = fewer
    }
    const directory = this.#withChildren(changes.directory)
    const opening = namesRows ? `${SEVERAL_OWNERS} Or make` : 'Make'
    return [...changes.keys.map(keyRemedy), ...(directory.length > 0 ? [directoryRemedy(directory, opening)] : [])]
  }

  /** Returns the names in a text and in the views that it names, and the tenant tables among them. */
  #namesIn(shape: string): { words: ReadonlySet<string>; tables: Table[] } {
    const [words, tables] = [new Set(wordsOf(shape)), new Array<Table>()]
    // The set grows during the loop.
    for (const word of words) {
      for (const table of this.#catalog.tables.get(word) ?? []) {
        if (table.kind === 'tenant' && table.stored.root === table.stored.id) tables.push(table)
        for (const each of wordsOf(table.stored.view ?? '')) words.add(each)
      }
    }
    return { words, tables }
  }

  /** Adds the tables that take their tenant from one of these (`via`), because a tenant table's parents must be tenant tables. */
  #withChildren(tables: readonly Table[]): Table[] {
    const all = new Set(tables)
    for (const parent of all) {
      for (const { schema, name, via = [] } of this.#stored.listed) {
        const child = this.#catalog.tables.get(name)?.find(({ stored }) => stored.schema === schema)
        const isChild = child?.stored.foreignKeys.some(
          ({ target, columns }) => target === parent.stored.id && [via].flat().some((each) => columns.includes(each)),
        )
        if (child?.kind === 'tenant' && isChild === true) all.add(child)
      }
    }
    return [...all].toSorted((a, b) => a.label.localeCompare(b.label))
  }

  async #analyzeWith(shape: string, { directory, keys }: Changes): Promise<StatementAnalysis | undefined> {
    await this.#pause()
    // To the analyzer, a directory table is a global table.
    const global = new Set(this.#withChildren(directory).map(({ stored }) => quoteTable(stored)))
    const listed = this.#stored.listed.map((each) => {
      if (global.has(quoteTable(each))) return { schema: each.schema, name: each.name, column: NO_TENANT }
      const parents = keys.filter(
        ({ table, isDeclared }) => isDeclared && quoteTable(table.stored) === quoteTable(each),
      )
      const via = [...(parents[0]?.table.via ?? []), ...parents.map(({ column }) => column)]
      return parents.length === 0 ? each : { ...each, via }
    })
    const relations = this.#stored.relations.map((relation) => {
      const added = keys
        .filter(({ table, isDeclared }) => !isDeclared && table.stored.id === relation.id)
        .map(({ column, target, targetColumn }) => ({
          columns: [column],
          target: target.stored.id,
          targetColumns: [targetColumn],
          isValid: true,
          onDelete: null,
          onUpdate: null,
        }))
      return added.length === 0 ? relation : { ...relation, foreignKeys: [...relation.foreignKeys, ...added] }
    })
    return new Analyzer(parseCatalog({ ...this.#stored, listed, relations })).analyzeBriefly(shape)?.analysis
  }
}

const columnsOf = ({ columns }: Table): string[] => [...columns.keys()]

function keyRemedy(key: MissingKey): Remedy {
  const { table, column, target } = key
  if (key.isDeclared !== true) {
    const text = `Add a foreign key from ${table.label}.${column} to ${target.label}, if that column always refers to an existing row of the same tenant.`
    return remedy('foreign-key', text, { sql: addKeySql(key) })
  }
  const text = `Declare the key from ${table.label}.${column} to ${target.label} as a parent, if it always refers to a row of the same tenant.`
  return remedy('parent', text, { child: { name: table.label, via: [...table.via, column] } })
}

const directoryRemedy = (tables: readonly Table[], opening: string): Remedy =>
  remedy(
    'directory',
    `${opening} ${tables.map(({ label }) => label).join(', ')} ${tables.length === 1 ? 'a directory table' : 'directory tables'}, ` +
      'if these columns of restricted tenants may leave their region.',
    { tables: tables.map((table) => ({ name: table.label, columns: columnsOf(table) })) },
  )

/** Names the tenant columns that the statement should compare. */
function conditionFor(analysis: StatementAnalysis, tables: readonly Table[]): Remedy {
  const loose = tables.filter(({ stored }) =>
    (
      analysis.probePlan?.uses.filter(
        ({ table, isBranch }) => !isBranch && quoteTable(table) === quoteTable(stored),
      ) ?? [undefined]
    ).some((use) => use?.pins?.every(({ key }) => key === undefined) !== true),
  )
  const columns = loose.map(({ label, tenant }) => `${label}.${tenant}`).join(' and ') || 'each tenant column'
  const risk = riskOf(analysis)
  if (risk < RISK.onMiss)
    return remedy(
      'none',
      `No change is needed for a region's own tenants. It needs another region only if its rows are missing, or are that region's.`,
    )
  const otherwise =
    risk === RISK.always
      ? "If it is meant for all tenants, run it in each region, after SET meridian.rows = 'owned'."
      : 'It needs another region whenever it finds no row.'
  return remedy('tenant-condition', `Add a condition on ${columns}. ${otherwise}`)
}
