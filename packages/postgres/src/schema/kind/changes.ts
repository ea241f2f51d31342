import { MeridianError } from '@meridian/topology'
import { formatTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { viaColumns, viaOf } from '../../db/tables-file.ts'
import type { DirectoryTable, ShardedTable, Tables } from '../../db/tables-file.ts'
import { isSame } from '../../setup/catalog.ts'
import type { Relation } from '../../setup/catalog.ts'
import { mostFrequent } from '../../setup/inspect/schema-graph.ts'

// Turns the arguments of `meridian schema kind` into each table's old and new kind, and into the new lists of tables. What the
// arguments leave open stays as it is: a child table that becomes a directory table keeps its parents.

/** What the operator asks for. */
export interface KindRequest {
  readonly tables: readonly QualifiedName[]
  readonly to: Kind['kind']
  readonly column?: string | undefined
  readonly via?: readonly string[] | undefined
  /** Some tenant of the keyspace has a residency rule. */
  readonly isRestricted?: boolean
}

/** The kind of a replicated table, with the fields of its entry in the tables file. */
export interface Kind extends Pick<DirectoryTable, 'column' | 'via'> {
  readonly kind: 'tenant' | 'directory' | 'global'
}

export interface KindChange extends QualifiedName {
  readonly from: Kind
  readonly to: Kind
}

export const refusal = (message: string): MeridianError => new MeridianError('INVALID_ARGUMENT', message)

export const named = <T extends QualifiedName>(all: readonly T[] | undefined, table: QualifiedName): T | undefined =>
  all?.find((each) => isSame(each, table))

/**
 * The changes that a request makes. A table that has its kind already is left out, unless the request names its parents: rows
 * that are older than a parent's declaration may still lack their tenant.
 *
 * @throws MeridianError INVALID_ARGUMENT
 */
export function changesOf(listed: Tables, relations: readonly Relation[], request: KindRequest): KindChange[] {
  const { to, column, via = [] } = request
  if (to === 'global' && (column !== undefined || via.length > 0))
    throw refusal('a global table has no tenant, so it takes neither --column nor --via')
  if (to === 'directory' && column !== undefined && via.length > 0)
    throw refusal('a directory table takes --column or --via, and not both')
  const tables = request.tables.filter((table, at, all) => all.findIndex((each) => isSame(each, table)) === at)
  return tables.flatMap(({ schema, name }) => {
    const relation = named(relations, { schema, name })
    if (relation === undefined) throw refusal(`there is no table ${formatTable({ schema, name })}`)
    const from = kindIn(listed, relation)
    const change = { schema, name, from, to: wantedKind(listed, relation, from, request) }
    if (request.isRestricted === true) assertKeepsTenants(relation, change)
    return JSON.stringify(from) !== JSON.stringify(change.to) || (to === 'tenant' && via.length > 0) ? [change] : []
  })
}

/** A row without a tenant is stored in every region, and nothing can tell that it belongs to a restricted tenant. */
function assertKeepsTenants(table: Relation, { from, to }: KindChange): void {
  const sources = from.via === undefined ? [from.column ?? []].flat() : viaColumns(from)
  const lost = sources.filter((name) => name !== to.column && !viaColumns(to).includes(name)).join(', ')
  if (lost === '' || table.columns.some(({ name, notNull }) => name === to.column && notNull)) return
  throw new MeridianError(
    'RESIDENCY_VIOLATION',
    to.kind === 'global'
      ? `${formatTable(table)} cannot become global while a tenant is restricted, because reports and erasure would leave its rows out. ` +
          'If they may be in every region, use --to directory'
      : `${formatTable(table)} must keep taking its tenant from ${lost} while a tenant is restricted, because rows could otherwise have no tenant, ` +
          `and be in every region. ${from.via === undefined ? 'Keep that column' : 'Name each present parent with --via'}, or name a NOT NULL tenant column with --column`,
  )
}

const kindOf = (kind: Kind['kind'], column: string | undefined, via: readonly string[]): Kind => ({
  kind,
  ...(column !== undefined && { column }),
  ...viaOf([...new Set(via)]),
})

function kindIn({ tables, directory, global }: Tables, table: Relation): Kind {
  for (const [kind, list] of [
    ['tenant', tables],
    ['directory', directory],
    ['global', global],
  ] as const) {
    const entry = named<DirectoryTable>(list, table)
    if (entry !== undefined) return kindOf(kind, entry.column, viaColumns(entry))
  }
  throw refusal(
    table.root === null
      ? `${formatTable(table)} is not replicated. List it in the tables file, and run \`meridian postgres install\``
      : `${formatTable(table)} is a partition. Name ${formatTable(table.root)} instead`,
  )
}

function wantedKind(listed: Tables, table: Relation, from: Kind, { to, column, via = [] }: KindRequest): Kind {
  if (to === 'global') return { kind: to }
  const subject = formatTable(table)
  // `id` is the tenant column of the tenants' own table, but most other tables have an unrelated `id`.
  const columns = [...listed.tables, ...(listed.directory ?? [])].flatMap((each) => each.column ?? [])
  const usual = mostFrequent(columns.filter((name) => name !== 'id')) ?? 'tenant_id'
  const own = column ?? from.column ?? usual
  if (from.kind === 'tenant' && to === 'tenant' && own !== from.column)
    throw refusal(`${subject} has the tenant column ${from.column}. To take another, first make it a directory table`)
  const keepsParents = column === undefined || to === 'tenant'
  const hasColumn = table.columns.some(({ name }) => name === own)
  const isReplaced = from.kind === 'directory' && column !== undefined && hasColumn
  const parents = via.length > 0 ? via : keepsParents && !isReplaced ? viaColumns(from) : []
  if (parents.length === 0 && !hasColumn)
    throw refusal(
      `${subject} has no column ${own}. Name its tenant column with --column, or the foreign key to its parent with --via`,
    )
  return kindOf(to, to === 'directory' && parents.length > 0 ? undefined : own, parents)
}

/** The lists of tables after these changes. */
export function withChanges(listed: Tables, changes: readonly KindChange[]): Tables {
  const kept = <T extends QualifiedName>(all: readonly T[] = []): T[] => all.filter((each) => !named(changes, each))
  const entries = (...kinds: Kind['kind'][]): DirectoryTable[] =>
    changes.flatMap(({ schema, name, to: { kind, ...fields } }) =>
      kinds.includes(kind) ? { schema, name, ...fields } : [],
    )
  const tenant = entries('tenant').map((table): ShardedTable => ({ column: '', ...table }))
  return {
    ...listed,
    tables: [...kept(listed.tables), ...tenant],
    directory: [...kept(listed.directory), ...entries('directory')],
    global: [...kept(listed.global), ...entries('directory', 'global').map(({ schema, name }) => ({ schema, name }))],
  }
}
