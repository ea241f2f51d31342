import { homeTenant, tenantSql } from '../db/keys.ts'
import type { KeyType } from '../db/keys.ts'
import { quoteName, quoteTable, quoteText } from '../db/quoting.ts'
import type { Table } from './catalog.ts'
import type { Slot } from './constants.ts'
import type { CaseFunction, ColumnTest, Predicate } from './predicates.ts'
import type { Column, Use } from './scope.ts'
import { SMALL_STEP, spend } from './work-limit.ts'

// Infers from a statement's equality conditions which tenants each use (mention) of a table can reach, so that the
// proxy can route it. In `from orders o join lines l on l.order_id = o.id where o.tenant_id = $1`, `$1` "pins"
// `orders`, and the pin passes to `lines` along the foreign key to its parent. A slot refers to a literal or parameter
// of the statement.

/**
 * A condition `target = source` that each row of the target's table must meet to affect the statement. Both have
 * `type`.
 */
export interface Equality {
  readonly target: Column
  readonly source: Column | readonly Slot[]
  readonly type: KeyType
}

/** An OR: each row of the use must meet all conditions of some branch. Without branches, no row affects the statement. */
interface Alternatives {
  readonly use: Use
  readonly branches: readonly (readonly Condition[])[]
}

/** Any other simple condition that each row of the use must meet. */
interface Restriction {
  readonly use: Use
  readonly predicate: Predicate
}

export type Condition = Equality | Alternatives | Restriction

export const useOf = (condition: Condition): Use => ('use' in condition ? condition.use : condition.target.use)

/** Values that name the tenants to which a use of a table is confined. */
export interface Pin {
  readonly slots: readonly Slot[]
  readonly type: KeyType
  /** The values go into new rows, so a NULL does not mean "matches no row". */
  readonly isInserted: boolean
  /** An inserted NULL adds no tenant: the row gets one from another pin, or is global. */
  readonly isOptional?: boolean
  /** The use may also reach global rows, which every owner can read. */
  readonly orGlobal?: boolean
  /**
   * Set if the values are unique keys of this table instead of tenants. `sql` with a value appended selects the tenant.
   * `isReusable`: unlike a UUID or a generated id, the value can pass to another tenant's row, as a slug can.
   */
  readonly key?: {
    readonly table: string
    readonly column: string
    readonly sql: string
    /** The function that is applied to the value, as in `upper(slug) = upper($1)`. */
    readonly ofValue?: CaseFunction | undefined
    /** The further columns of a composite key. The look-up goes on with each `sql`, followed by one of its values. */
    readonly rest?: readonly { readonly sql: string; readonly slots: readonly Slot[]; readonly type: KeyType }[]
    /** What `sql` returns for a global row, if such a row leaves the statement open. */
    readonly openIf?: string
    /** The type of the tenant that `sql` returns. */
    readonly tenantType: KeyType
    readonly isReusable: boolean
    /** A query that fails if the session may not run `sql`, and otherwise returns whether a policy may hide rows from it. */
    readonly mayHideSql: string
  }
  /** The tenant is the value of a setting, if the SQL `condition` holds in the session. Without `name`, the slots name the setting. */
  readonly setting?: { readonly name?: string; readonly condition: string }
}

/** The pin of a use whose condition is never true. */
const NO_TENANTS: Pin = { slots: [], type: 'text', isInserted: false }

/** The cost of a pin. A tenant needs no look-up, and the look-up of a key can be cached unless the key is reusable. */
const COST = { tenant: 0, key: 1, reusableKey: 2, optionalParent: 3, compositeKey: 4, orGlobal: 5 }

function isReusable({ columns }: Table, column: string): boolean {
  const { type, hasGeneratedId } = columns.get(column) ?? {}
  return type !== 'uuid' && hasGeneratedId !== true
}

const mayHideSqlOf = ({ stored }: Table, lookUp: string): string =>
  `select (pg_catalog.row_security_active(${quoteText(quoteTable(stored))}) or exists (${lookUp}))::text`

const tenantTypeOf = ({ tenant = '', columns }: Table): KeyType => columns.get(tenant)?.type ?? 'text'

/** Returns a look-up up to its WHERE. For a global row, that selects the lowest tenant, or NULL if it `needsTenant`. */
function selectTenantSql(table: Table, needsTenant = false): string {
  const { stored, tenant = '' } = table
  const wanted = needsTenant ? quoteName(tenant) : `(${tenantSql(tenantTypeOf(table), tenant)})`
  return `select ${wanted}::text from ${quoteTable(stored)}`
}

function keyOf(table: Table, column: string, ofColumn?: CaseFunction, needsTenant = false): NonNullable<Pin['key']> {
  const key = ofColumn ? `pg_catalog.${ofColumn}(${quoteName(column)})` : quoteName(column)
  const sql = `${selectTenantSql(table, needsTenant)} where ${key} operator(pg_catalog.=) `
  const mayHideSql = mayHideSqlOf(table, `${sql}null`)
  return {
    table: table.label,
    column,
    sql,
    tenantType: tenantTypeOf(table),
    isReusable: isReusable(table, column),
    mayHideSql,
  }
}

/** Returns the parent column that a column refers to. For a plain INSERT any parent will do, because the fence checks the write. */
function parentOf({ use: { table, insert, tenantSources }, name }: Column): ReturnType<Table['parents']['get']> {
  const mayBeOptional = insert === 'plain' && tenantSources?.includes(name) === true
  return table.parents.get(name) ?? (mayBeOptional ? table.optionalParents.get(name) : undefined)
}

/** Returns the parent column that this column refers to, if any, and the column itself. */
const originsOf = (column: Column): { table: Table; column: string }[] => {
  const parent = parentOf(column)
  return [...(parent ? [parent] : []), { table: column.use.table, column: column.name }]
}

/** Whether this is a column of an inserted row that says nothing about its tenant. Only its tenant column or a parent does. */
export const isNewKey = (column: Column): boolean =>
  column.use.insert !== undefined && column.name !== column.use.table.tenant && parentOf(column) === undefined

/** Whether two rows with equal values in these columns have the same tenant. */
export function sharesTenant(a: Column, b: Column): boolean {
  if (a.name === a.use.table.tenant && b.name === b.use.table.tenant) return true
  const [ofA, ofB] = [originsOf(a), originsOf(b)]
  // In a column without a parent, any two rows may have the same value.
  if (ofA.length === 1 && ofB.length === 1) {
    // A trigger that searches for `slug = new.slug` may well find the row of another tenant.
    if (b.use.isTriggerRow === true && isReusable(b.use.table, b.name)) return false
    return a.use.table === b.use.table && a.name === b.name && a.use.table.keys.has(a.name)
  }
  return ofA.some((x) => ofB.some((y) => x.table === y.table && x.column === y.column))
}

/** Returns the parent of a `via` column, if the children of its global rows may belong to any tenant. */
const optionalViaOf = ({ use: { table }, name }: Column): ReturnType<Table['parents']['get']> =>
  table.via.includes(name) ? table.optionalParents.get(name) : undefined

/** Whether a child refers to the other column's row, or to one of the same tenant, by such a `via` column. */
export function isOptionalChild(child: Column, other: Column): boolean {
  const parent = optionalViaOf(child)
  return originsOf(other).some(({ table, column }) => table === parent?.table && column === parent.column)
}

/** Returns pins that hold only for rows that have a tenant, or undefined if those cannot be told from global rows. */
function withoutGlobalRows(pins: readonly Pin[] | undefined): Pin[] | undefined {
  // A pin without values stands for a row that is known in another way, such as NEW in a trigger.
  const isKnown = (pin: Pin): boolean => pin.slots.length > 0 || pin.setting !== undefined || pin === NO_TENANTS
  if (pins?.every((pin) => isKnown(pin) && pin.orGlobal !== true) !== true) return undefined
  return pins.map((pin) => (pin.key ? { ...pin, key: { ...pin.key, openIf: homeTenant(pin.key.tenantType) } } : pin))
}

/** Returns the pin that known values give to a column, unless it costs more than `costMax`. */
function pinBy({ target, type }: Equality, slots: readonly Slot[], costMax: number): Pin | undefined {
  const { insert, tenantSources } = target.use
  const pin = {
    slots,
    type,
    isInserted: insert !== undefined,
    ...(tenantSources && insert === 'plain' && { isOptional: true }),
  }
  for (const { table, column } of originsOf(target)) {
    if (column === table.tenant) {
      // No tenant is negative, so another condition may tell more.
      if (slots.some((slot) => 'literal' in slot && slot.isNegated === true)) return undefined
      // A plain INSERT of a NULL tenant makes a global row, which any database may try to store.
      const isOptional = table.columns.get(column)?.notNull === false && !table.stored.followsParent
      return isOptional && table === target.use.table && insert === 'plain' ? { ...pin, isInserted: false } : pin
    }
    const isNewRow = pin.isInserted && table === target.use.table && column === target.name
    // An inserted NULL names no tenant, so a nullable column must not win over a reusable key that is NOT NULL.
    const mayBeNull = pin.isInserted && target.use.table.columns.get(target.name)?.notNull !== true
    const cost = mayBeNull || isReusable(table, column) ? COST.reusableKey : COST.key
    if (cost <= costMax && table.keys.has(column) && !isNewRow) return { ...pin, key: keyOf(table, column) }
  }
  return undefined
}

/** The values of the columns of one use, as far as they are known. */
type ColumnValues = ReadonlyMap<string, readonly Slot[]>

/** Returns the pin of a key whose columns all have known values. @param condition SQL that narrows the look-up further */
function pinByColumns(table: Table, names: readonly string[], values: ColumnValues, condition = ''): Pin | undefined {
  const [first, ...rest] = names.map((name) => ({
    sql: ` and ${quoteName(name)} operator(pg_catalog.=) `,
    slots: values.get(name) ?? [],
    type: table.columns.get(name)?.type ?? 'text',
  }))
  if (first === undefined || !names.every((name) => values.has(name))) return undefined
  const sql = `${selectTenantSql(table)} where true${condition}${first.sql}`
  const mayHideSql = mayHideSqlOf(table, [{ sql }, ...rest].map((column) => `${column.sql}null`).join(''))
  const key = {
    table: table.label,
    column: names.join(', '),
    sql,
    rest,
    tenantType: tenantTypeOf(table),
    isReusable: true,
    mayHideSql,
  }
  return { slots: first.slots, type: first.type, isInserted: false, key }
}

/**
 * Returns the pins that the conditions of one use give by a foreign key or a partial unique index. Each holds only if all its
 * look-ups find a row: a row that they miss may be outside the index, or have a global parent. So only probes can use them.
 */
export function tentativePins({ table, insert }: Use, conditions: readonly Condition[]): Pin[] {
  if (insert !== undefined || table.kind !== 'tenant') return []
  const values = new Map<string, readonly Slot[]>()
  for (const each of conditions)
    if ('target' in each && !('use' in each.source)) values.set(each.target.name, each.source)
  const byParents = [...values].flatMap(([name, slots]): Pin[] => {
    const { table: parent, column = '' } = table.parents.get(name) ?? table.optionalParents.get(name) ?? {}
    const type = table.columns.get(name)?.type
    if (!type || parent?.keys.has(column) !== true) return []
    return [{ slots, type, isInserted: false, key: keyOf(parent, column, undefined, !table.parents.has(name)) }]
  })
  const predicates = conditions.flatMap((each) => ('predicate' in each ? each.predicate : []))
  const isRequired = ({ column, value }: ColumnTest): boolean =>
    predicates.some((each) => each.kind === 'is' && each.column === column && each.value === value)
  const byIndexes = table.partialKeys.flatMap(({ columns, tests, sql }) =>
    tests.every(isRequired) ? (pinByColumns(table, columns, values, sql) ?? []) : [],
  )
  return [...byParents, ...byIndexes]
}

/** Returns the pin of a condition such as `upper(slug) = upper($1)`, if its left side has a unique index. */
function pinByCase({ use: { table }, predicate }: Restriction): Pin[] | undefined {
  if (predicate.kind !== 'comparison' || predicate.operator !== '=' || predicate.type !== 'text') return undefined
  const { column, slots, ofColumn, ofValue } = predicate
  if (!(ofColumn ? table.caseKeys.has(`${ofColumn} ${column}`) : table.keys.has(column))) return undefined
  return [{ slots, type: 'text', isInserted: false, key: { ...keyOf(table, column, ofColumn), ofValue } }]
}

/**
 * Returns the pins of each use that is confined. It reaches the tenants of all its pins. Each step takes rows away from
 * one use without changing the answer, so later steps may rely on it.
 *
 * @param mayReadGlobal allows pins with `orGlobal`
 */
export function pinsOf(
  conditions: readonly Condition[],
  given: ReadonlyMap<Use, Pin>,
  mayReadGlobal = false,
): Map<Use, readonly Pin[]> {
  const pins = new Map<Use, readonly Pin[]>(given.entries().map(([use, pin]) => [use, [pin]]))
  const equalities = conditions.filter((each) => 'target' in each)
  const known = new Map<Use, Map<string, readonly Slot[]>>()
  const slotsOf = ({ source }: Equality): readonly Slot[] | undefined =>
    'use' in source ? known.get(source.use)?.get(source.name) : source

  const byEquality = (equality: Equality, costMax: number): readonly Pin[] | undefined => {
    const { target, source } = equality
    const inherited =
      'use' in source && !isNewKey(target) && sharesTenant(target, source) ? pins.get(source.use) : undefined
    if (inherited !== undefined) return inherited
    const ofParent =
      'use' in source && isOptionalChild(target, source) ? withoutGlobalRows(pins.get(source.use)) : undefined
    if (ofParent !== undefined) return ofParent
    const slots = slotsOf(equality)
    const pin = slots && pinBy(equality, slots, costMax)
    if (pin !== undefined) return [pin]
    const { table, column = '' } = (costMax >= COST.optionalParent && optionalViaOf(target)) || {}
    if (slots !== undefined && table?.keys.has(column) === true)
      return withoutGlobalRows([
        { slots, type: equality.type, isInserted: target.use.insert !== undefined, key: keyOf(table, column) },
      ])
    // The parent of a tenant's row belongs to that tenant, or is global.
    const isParent =
      costMax === COST.orGlobal && 'use' in source && !target.use.insert && isOptionalChild(source, target)
    return isParent ? pins.get(source.use)?.map((each) => ({ ...each, orGlobal: true })) : undefined
  }
  /** @param branch conditions that hold beside those that are known for the whole statement */
  const byCompositeKey = (use: Use, branch: readonly Condition[] = []): readonly Pin[] | undefined => {
    if (use.table.compositeKeys.length === 0 || use.insert !== undefined) return undefined
    const values = new Map(known.get(use))
    for (const each of branch) {
      const slots = 'target' in each ? slotsOf(each) : undefined
      if ('target' in each && slots !== undefined) values.set(each.target.name, slots)
    }
    spend(use.table.compositeKeys.length * SMALL_STEP)
    const pin = use.table.compositeKeys.map((key) => pinByColumns(use.table, key, values)).find(Boolean)
    return pin && [pin]
  }
  /** Any of these columns may give a new row its tenant, so each needs a pin. */
  const byTenantSources = (use: Use, sources: readonly string[], costMax: number): readonly Pin[] | undefined => {
    spend(equalities.length * SMALL_STEP)
    const all = sources.map((name) => {
      const equality = equalities.find(({ target }) => target.use === use && target.name === name)
      return equality && byEquality(equality, costMax)
    })
    return all.length > 0 && all.every((some) => some !== undefined) ? all.flat() : undefined
  }
  const byCondition = (condition: Condition, costMax: number): readonly Pin[] | undefined => {
    if ('target' in condition) return byEquality(condition, costMax)
    if ('predicate' in condition) return costMax >= COST.reusableKey ? pinByCase(condition) : undefined
    const all = new Set<Pin>()
    for (const branch of condition.branches) {
      let some: readonly Pin[] | undefined
      for (const each of branch) some ??= byCondition(each, costMax)
      if (costMax >= COST.compositeKey) some ??= byCompositeKey(condition.use, branch)
      spend((branch.length + (some?.length ?? 0)) * SMALL_STEP)
      if (some === undefined) return undefined
      for (const pin of some) all.add(pin)
    }
    return all.size === 0 ? [NO_TENANTS] : [...all]
  }
  /** Passes known values across an equality, and returns whether they are new. */
  const learn = (equality: Equality): boolean => {
    const [{ use, name }, slots] = [equality.target, slotsOf(equality)]
    const values = known.get(use) ?? new Map<string, readonly Slot[]>()
    if (slots === undefined || values.has(name)) return false
    known.set(use, values.set(name, slots))
    return true
  }
  /** Propagates known values and pins across one condition, and returns whether that has added any. */
  const propagate = (condition: Condition, costMax: number): boolean => {
    spend(SMALL_STEP)
    const [use, hasNewValues] = [useOf(condition), 'target' in condition && learn(condition)]
    // A `blind` INSERT has an ON CONFLICT that may hit a row of any tenant, so nothing confines it.
    if (use.table.kind !== 'tenant' || use.insert === 'blind' || pins.has(use)) return hasNewValues
    const found = use.tenantSources ? byTenantSources(use, use.tenantSources, costMax) : byCondition(condition, costMax)
    if (found !== undefined) pins.set(use, found)
    return hasNewValues || found !== undefined
  }
  // Repeat until nothing changes. Cheap pins go first, and an equality goes before an OR, which names more tenants.
  const settle = (costMax: number): void => {
    for (const some of equalities.length < conditions.length ? [equalities, conditions] : [equalities])
      while (some.filter((each) => propagate(each, costMax)).length > 0);
  }
  for (const costMax of [COST.tenant, COST.key, COST.reusableKey]) settle(costMax)
  const hasOptionalVia = equalities.some(
    ({ target, source }) => optionalViaOf(target) ?? ('use' in source && optionalViaOf(source)),
  )
  if (hasOptionalVia) settle(COST.optionalParent)
  // An OR goes before a composite key, because `(a, b) IN ((1, 2), (3, 4))` names two rows, and its columns alone name four.
  const loose = [...new Set(conditions.map(useOf))].filter(
    (use) => use.table.kind === 'tenant' && use.table.compositeKeys.length > 0 && !pins.has(use),
  )
  if (loose.length > 0) settle(COST.compositeKey)
  for (const use of loose) {
    const found = pins.has(use) ? undefined : byCompositeKey(use)
    if (found === undefined) continue
    pins.set(use, found)
    settle(COST.compositeKey)
  }
  if (hasOptionalVia && mayReadGlobal) settle(COST.orGlobal)
  return pins
}
