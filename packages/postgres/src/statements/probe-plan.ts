// Keeps the conditions of a statement whose values do not name its tenants, so that `probe.ts` can find them in the data. A
// use is one mention of a table. A plan is plain data, because a worker thread may send it.

import type { KeyType } from '../db/keys.ts'
import type { QualifiedName } from '../db/quoting.ts'
import type { Table } from './catalog.ts'
import type { Findings } from './findings.ts'
import { isNewKey, isOptionalChild, pinsOf, sharesTenant, tentativePins, useOf } from './pins.ts'
import type { Condition, Pin } from './pins.ts'
import type { Predicate } from './predicates.ts'
import { mayConflictElsewhere } from './scope.ts'
import type { Use } from './scope.ts'

/** A statement with more uses, or with more conditions and values, is not probed. */
const [USES_MAX, SIZE_MAX] = [64, 2_000]

/** A column of the use that has this position in the plan. */
export interface PlannedColumn {
  readonly use: number
  readonly column: string
}

/** A condition that is true if the column has one of the values of its source. */
export interface Join {
  readonly kind: 'join'
  readonly column: string
  readonly type: KeyType
  readonly source: PlannedColumn
  /** The column is unique, so the rows that this database owns leave none for others if they have all the values. */
  readonly isKey?: boolean
  /** The values are texts in a tenant's rows, and must not be sent to another region. */
  readonly isContent?: boolean
  /** The source is the tenant column of a parent. The condition holds only if none of the parents is a global row. */
  readonly needsTenants?: boolean
}

/** What a row must meet to affect the statement. */
export type Filter = Predicate | { readonly kind: 'and' | 'or'; readonly parts: readonly Filter[] } | Join

export interface PlannedUse {
  readonly table: QualifiedName
  /** The tenant column. Undefined for a table that every database has in full. */
  readonly tenant: { readonly column: string; readonly type: KeyType } | undefined
  readonly filter: Filter
  /** The values of the statement that name the tenants of this use, if any do. */
  readonly pins: readonly Pin[] | undefined
  /** Pins that each name the tenants if all their look-ups find a row. They help if `pins` name a missing row, or nothing. */
  readonly tentativePins: readonly Pin[]
  /** The rows are new, so no query finds them. */
  readonly isInserted: boolean
  /** The use stands for those rows of another use that matter under one branch of an OR. It only narrows that one. */
  readonly isBranch: boolean
}

export interface ProbePlan {
  readonly uses: readonly PlannedUse[]
  /** The number of conditions and values. */
  readonly size: number
  /** The statement uses tenant rows only to write them, so a row that it misses changes nothing about the others. */
  readonly hasOnlyTarget: boolean
  /** The statement may reach rows whose tenant is NULL, and only reads. So any owner can serve those, like a global table. */
  readonly readsGlobalRows: boolean
  /**
   * Set if ids or unique values select the rows of each tenant table, which therefore are likely to have one owner.
   * `local`: global rows lead to the tenants. `remote`: the other owners must be asked.
   */
  readonly selection: 'local' | 'remote' | undefined
}

const TRUE: Filter = { kind: 'and', parts: [] }

const tenantOf = ({ tenant, columns }: Table): PlannedUse['tenant'] =>
  tenant === undefined ? undefined : { column: tenant, type: columns.get(tenant)?.type ?? 'text' }

/** Returns the plan for a single statement whose uses are all known, or undefined if probes cannot find its tenants. */
export function probePlanOf(found: Findings, onlyReads: boolean): ProbePlan | undefined {
  if (found.uses.size > USES_MAX || found.conditions.length > SIZE_MAX) return undefined
  // With its branches, a plan may be too large.
  const withBranches = found.byBranch.length > 0 ? planOf(found, [...found.conditions, ...found.byBranch]) : undefined
  const plan = withBranches ?? planOf(found, [...found.conditions])
  const hasGlobalRows = found.uses.keys().some(({ table }) => table.columns.get(table.tenant ?? '')?.notNull === false)
  return plan && { ...plan, readsGlobalRows: onlyReads && hasGlobalRows }
}

function planOf(found: Findings, all: Condition[]): Omit<ProbePlan, 'readsGlobalRows'> | undefined {
  const uses: Use[] = []
  for (const use of found.uses.keys()) {
    if (found.usesInRoutines.has(use) || use.table.columns.get(use.table.tenant ?? '')?.type === null) return undefined
    const parts = mayConflictElsewhere(use) ? partsOfUpsert(use, found.conditions) : { uses: [use], conditions: [] }
    uses.push(...parts.uses)
    all.push(...parts.conditions)
  }
  const conditions = Map.groupBy(all, useOf)
  if (uses.some((use) => !conditions.has(use))) return undefined
  const pins = pinsOf(all, new Map())
  let size = 0

  const join = (column: string, type: KeyType, source: Use, name: string): Join => {
    if (!uses.includes(source)) uses.push(source)
    return { kind: 'join', column, type, source: { use: uses.indexOf(source), column: name } }
  }
  const allOf = (some: readonly Condition[] = []): Filter => ({ kind: 'and', parts: some.map(filterOf) })
  function filterOf(condition: Condition): Filter {
    size++
    if ('branches' in condition) return { kind: 'or', parts: condition.branches.map((branch) => allOf(branch)) }
    if ('predicate' in condition) return condition.predicate
    const { target, source, type } = condition
    const { table, insert } = target.use
    if (!('use' in source)) {
      size += source.length
      return insert ? TRUE : { kind: 'comparison', column: target.name, operator: '=', slots: source, type }
    }
    const [own, other] = [tenantOf(table), tenantOf(source.use.table)]
    const isProbed = found.uses.has(source.use) || source.use.isBranch === true
    if (source.use.table.kind === 'local' || (other && !isProbed)) return TRUE
    // One of several parents says nothing about a new row in which it is NULL.
    if ((target.use.tenantSources?.length ?? 0) > 1) return TRUE
    if (own && other && !isNewKey(target) && sharesTenant(target, source))
      return join(own.column, own.type, source.use, other.column)
    if (insert !== undefined) return TRUE
    // The values of a join are sent to other regions. Of a tenant's rows, only ids may go there.
    const isContent = other !== undefined && type === 'text' && source.name !== other.column
    const byValue = {
      ...join(target.name, type, source.use, source.name),
      isKey: table.keys.has(target.name),
      isContent,
    }
    if (!own || !other || !isOptionalChild(target, source)) return byValue
    const byTenant = { ...join(own.column, own.type, source.use, other.column), needsTenants: true }
    return { kind: 'and', parts: [byTenant, byValue] }
  }

  const planned: PlannedUse[] = []
  // The list grows by the global tables and the branches that the filters refer to.
  for (const use of uses) {
    const { schema, name } = use.table.stored
    const [filter, isInserted] = [allOf(conditions.get(use)), use.insert !== undefined]
    const tentative = tentativePins(use, conditions.get(use) ?? [])
    const own = pins.get(use) ?? (tentative.length > 0 ? tentative.slice(0, 1) : undefined)
    const [tenant, isBranch] = [tenantOf(use.table), use.isBranch === true]
    planned.push({ table: { schema, name }, tenant, filter, pins: own, tentativePins: tentative, isInserted, isBranch })
    if (uses.length > USES_MAX || size > SIZE_MAX) return undefined
  }
  const selection = (['local', 'remote'] as const).find((where) => isSelective(planned, uses, where))
  return { uses: planned, size, hasOnlyTarget: found.uses.size === 1 && found.targets.size === 1, selection }
}

/** Divides an INSERT that may conflict with a row of any tenant into its new rows, and a read of the rows in its way. */
function partsOfUpsert(upsert: Use, all: readonly Condition[]): { uses: Use[]; conditions: Condition[] } {
  const { table, arbiters } = upsert
  const [inserted, existing]: [Use, Use] = [{ table, insert: 'upsert' }, { table }]
  const valuesFor = (use: Use, isWanted: (column: string) => boolean): Condition[] =>
    all.flatMap((each) =>
      'target' in each && each.target.use === upsert && !('use' in each.source) && isWanted(each.target.name)
        ? { ...each, target: { ...each.target, use } }
        : [],
    )
  // An index may take NULLs as equal, or compare text by another collation. A trigger may change the values.
  const isExact = (name: string): boolean =>
    table.columns.get(name)?.notNull === true && table.columns.get(name)?.type !== 'text'
  const hasTrigger = table.hooks.some(({ on, isTrigger }) => isTrigger === true && on.includes('insert'))
  const branches = arbiters?.map((columns) => valuesFor(existing, (name) => columns.includes(name) && isExact(name)))
  const conflicts = branches && !hasTrigger ? [{ use: existing, branches }] : []
  return { uses: [inserted, existing], conditions: [...valuesFor(inserted, () => true), ...conflicts] }
}

/** Whether few rows share a value of this column. That is assumed for ids, and for the columns of unique indexes. */
const identifiesRows = ({ stored, tenant, columns }: Table, column: string): boolean =>
  column === tenant ||
  column.endsWith('_id') ||
  columns.get(column)?.type === 'uuid' ||
  [...stored.uniques, ...stored.foreignKeys].some((key) => key.columns.includes(column))

/** See {@link ProbePlan.selection}. */
function isSelective(planned: readonly PlannedUse[], uses: readonly Use[], where: 'local' | 'remote'): boolean {
  const selected = new Set<number>()
  const selects = (filter: Filter, table: Table): boolean => {
    if ('parts' in filter) return filter.parts[filter.kind === 'and' ? 'some' : 'every']((part) => selects(part, table))
    if (filter.kind === 'null-parameter') return false
    if (filter.kind === 'is') return filter.column === table.tenant && filter.value === 'null'
    if (where === 'local' && table.kind === 'tenant' && filter.column !== table.tenant) return false
    if (filter.kind === 'join')
      return selected.has(filter.source.use) && (filter.isContent !== true || filter.isKey === true)
    const isKey = table.caseKeys.has(`${filter.ofColumn} ${filter.column}`) || identifiesRows(table, filter.column)
    return filter.operator === '=' && filter.type !== 'boolean' && isKey
  }
  for (let before = -1; before < selected.size;) {
    before = selected.size
    for (const [at, { table }] of uses.entries()) {
      const { filter = TRUE, pins } = planned[at] ?? {}
      const isPinned = pins?.every(({ key }) => where === 'remote' || key === undefined) === true
      const mayHideRows = (table.stored.policies?.length ?? 0) > 0
      if (!selected.has(at) && (isPinned || (!mayHideRows && selects(filter, table)))) selected.add(at)
    }
  }
  return planned.every(({ tenant, isBranch }, at) => tenant === undefined || isBranch || selected.has(at))
}
