import { tenantSql } from '../db/keys.ts'
import type { KeyType } from '../db/keys.ts'
import { quoteName, quoteTable } from '../db/quoting.ts'
import type { Table } from './catalog.ts'
import type { Slot } from './constants.ts'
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

/** Values that name the tenants to which a use of a table is confined. */
export interface Pin {
  readonly slots: readonly Slot[]
  readonly type: KeyType
  /** The values go into new rows, so a NULL does not mean "matches no row". */
  readonly isInserted: boolean
  /**
   * Set if the values are unique keys of this table instead of tenants. `sql` with a value appended selects the tenant.
   */
  readonly key?: { readonly table: string; readonly column: string; readonly sql: string }
  /** The tenant is the value of a setting, if the SQL `condition` holds in the session. Without `name`, the slots name the setting. */
  readonly setting?: { readonly name?: string; readonly condition: string }
}

function keyOf({ stored, label, tenant = '', columns }: Table, column: string): NonNullable<Pin['key']> {
  const wanted = `(${tenantSql(columns.get(tenant)?.type ?? 'text', tenant)})::text`
  const sql = `select ${wanted} from ${quoteTable(stored)} where ${quoteName(column)} operator(pg_catalog.=) `
  return { table: label, column, sql }
}

/** Returns the parent column that this column refers to, if any, and the column itself. */
const originsOf = ({ use: { table }, name }: Column): { table: Table; column: string }[] => {
  const parent = table.parents.get(name)
  return [...(parent ? [parent] : []), { table, column: name }]
}

/** Whether two rows with equal values in these columns have the same tenant. */
function sharesTenant(a: Column, b: Column): boolean {
  if (a.name === a.use.table.tenant && b.name === b.use.table.tenant) return true
  const [ofA, ofB] = [originsOf(a), originsOf(b)]
  // In a column without a parent, any two rows may have the same value.
  if (ofA.length === 1 && ofB.length === 1)
    return a.use.table === b.use.table && a.name === b.name && a.use.table.keys.has(a.name)
  return ofA.some((x) => ofB.some((y) => x.table === y.table && x.column === y.column))
}

/** Returns the pin that known values give to a column. @param mayLookUp a unique key counts too, at the cost of a query */
function pinBy({ target, type }: Equality, slots: readonly Slot[], mayLookUp: boolean): Pin | undefined {
  const pin = { slots, type, isInserted: target.use.insert !== undefined }
  for (const { table, column } of originsOf(target)) {
    if (column === table.tenant) return pin
    const isNewRow = pin.isInserted && table === target.use.table && column === target.name
    if (mayLookUp && table.keys.has(column) && !isNewRow) return { ...pin, key: keyOf(table, column) }
  }
  return undefined
}

/**
 * The pin of each use that has one. Each step takes rows away from one use without changing the answer, so later steps
 * may rely on it. A key costs a look-up, so tenant columns go first.
 */
export function pinsOf(equalities: readonly Equality[], given: ReadonlyMap<Use, Pin>): Map<Use, Pin> {
  const pins = new Map(given)
  const known = new Map<Use, Map<string, readonly Slot[]>>()
  /** Propagates known values and pins across one equality, and returns whether that has added any. */
  const propagate = (equality: Equality, mayLookUp: boolean): boolean => {
    spend(SMALL_STEP)
    const { target, source } = equality
    const { use, name } = target
    const slots = 'use' in source ? known.get(source.use)?.get(source.name) : source
    const values = known.get(use) ?? new Map<string, readonly Slot[]>()
    const hasNewValues = slots !== undefined && !values.has(name)
    if (hasNewValues) known.set(use, values.set(name, slots))
    // A `blind` INSERT has an ON CONFLICT that may hit a row of any tenant, so nothing confines it.
    if (use.table.kind !== 'tenant' || use.insert === 'blind' || pins.has(use)) return hasNewValues
    // An inserted row's own key says nothing about its tenant. Only its tenant column or its parent does.
    const isNewKey = use.insert !== undefined && name !== use.table.tenant && !use.table.parents.has(name)
    const inherited = 'use' in source && !isNewKey && sharesTenant(target, source) ? pins.get(source.use) : undefined
    const pin = inherited ?? (slots && pinBy(equality, slots, mayLookUp))
    if (pin !== undefined) pins.set(use, pin)
    return hasNewValues || pin !== undefined
  }
  // Repeat until nothing changes: first with tenant columns only, and then also with unique keys.
  for (const mayLookUp of [false, true]) while (equalities.filter((each) => propagate(each, mayLookUp)).length > 0);
  return pins
}
