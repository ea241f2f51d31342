import type { Alias, Node } from 'libpg-query'
import type { KeyType } from '../db/keys.ts'
import { SYSTEM_COLUMNS } from './allow-list.ts'
import type { Table } from './catalog.ts'
import type { Slot } from './constants.ts'
import { SMALL_STEP, spend } from './work-limit.ts'

// Resolves column references to tables by PostgreSQL's scoping rules, for the analyzer that finds which tenants a
// statement can reach. It must never guess: if `tenant_id = 1` were credited to the wrong table, a read of all tenants
// would be routed as a read of one.

/** One mention of a table. */
export interface Use {
  readonly table: Table
  /** For the target of an INSERT: `plain` without ON CONFLICT. `blind` if its rows may conflict with those of any tenant. */
  readonly insert?: 'plain' | 'upsert' | 'blind'
  /** The columns of each unique index that ON CONFLICT may use. */
  readonly arbiters?: readonly (readonly string[])[] | undefined
  /** The inserted rows are of new tenants, or of none. */
  readonly isSignUp?: boolean
  /**
   * The parents that must each confine an INSERT into a child table. For a plain one, these may give a row its tenant, and a row
   * with NULL in all is global. For an upsert, they keep its conflicts within the tenant.
   */
  readonly tenantSources?: readonly string[] | undefined
  /** The INSERT is in the client's own text, and its VALUES has one row. */
  readonly isOneRow?: boolean
  /** The row is NEW or OLD of a trigger, and so need not be in the table. */
  readonly isTriggerRow?: boolean
  /** The use stands for those rows of another use that matter under one branch of an OR (`branches.ts`). */
  readonly isBranch?: boolean
}

/** Whether an INSERT may conflict with a row of another tenant than that of its own rows. */
export const mayConflictElsewhere = ({ insert, tenantSources }: Use): boolean =>
  insert === 'blind' || (insert === 'upsert' && tenantSources !== undefined)

export interface Column {
  readonly use: Use
  readonly name: string
  /** The reference goes through a subquery, CTE or view. */
  readonly isDerived?: boolean
}

/** A column that consists of the client's values, as one of VALUES or `unnest` does. */
export interface ValueList {
  /** Returns where the values are, if all are literals or parameters that can be read as this type. */
  slotsAs(type: KeyType): Slot[] | undefined
}

/** Where all values of a column come from. */
export type Origin = Column | ValueList

/** The name may refer to something in this scope, but the analyzer cannot determine what. */
export const UNCLEAR = 'unclear'
type Meaning = Origin | typeof UNCLEAR | undefined

/** A LEFT or RIGHT JOIN. It acts as an inner join if WHERE rejects the rows that have NULLs for its optional side. */
export interface OuterJoin {
  readonly on: Node | undefined
  readonly scope: Scope
  readonly kept: readonly Use[]
  readonly optional: readonly Use[]
}

/** An entry of FROM, which may be a join. */
export interface Item {
  /** The table uses whose rows a condition on this item filters. */
  readonly uses: readonly Use[]
  /** The alias and the columns of an entry that is neither a table nor a join. */
  readonly alias?: string | undefined
  readonly outputs?: Outputs
  /** The LEFT and RIGHT joins in this entry, from the outermost to the innermost. */
  readonly outerJoins?: readonly OuterJoin[]
  column(name: string): Meaning
  /** @param schema if the reference has three parts */
  qualified(alias: string, name: string, schema: string | undefined): Meaning
}

/** The origins of a query's columns, as far as they are known. */
export interface Outputs {
  readonly named: (name: string) => Origin | undefined
  /** Positions count from 0. */
  readonly at: (position: number) => Origin | undefined
}

export const NO_OUTPUTS: Outputs = { named: () => undefined, at: () => undefined }

/** Gives new names to the first columns, as `AS v (a, b)` does. The names of the others become unknown. */
export const renamed = ({ at }: Outputs, names: readonly (string | undefined)[]): Outputs => ({
  at,
  named: (name) => (names.includes(name) ? at(names.indexOf(name)) : undefined),
})

export interface Scope {
  readonly items: readonly Item[]
  /** The visible common table expressions, by name. */
  readonly ctes: ReadonlyMap<string, Outputs>
  readonly outer: Scope | undefined
}

/** An entry of FROM whose columns are not known. @param alias undefined if it is not known either */
export const unknownItem = (alias: string | undefined): Item => ({
  uses: [],
  column: () => UNCLEAR,
  qualified: (wanted) => (alias === undefined || wanted === alias ? UNCLEAR : undefined),
})

/** A subquery, CTE, view or function. Even without `uses`, its columns can confine the tables that are joined to it. */
export function derivedItem(own: Outputs, { aliasname: alias, colnames }: Alias = {}, uses: readonly Use[] = []): Item {
  const outputs = colnames ? renamed(own, namesOf(colnames)) : own
  const column = (name: string): Meaning => {
    const origin = outputs.named(name)
    return origin !== undefined && 'use' in origin ? { ...origin, isDerived: true } : (origin ?? UNCLEAR)
  }
  return {
    uses,
    alias,
    outputs,
    column,
    qualified(wanted, name, schema) {
      if (alias !== undefined && wanted !== alias) return undefined
      return alias === undefined || schema !== undefined ? UNCLEAR : column(name)
    },
  }
}

export function tableItem(use: Use, alias: string | undefined): Item {
  const { columns, stored } = use.table
  const column = (name: string): Meaning => (columns.has(name) || SYSTEM_COLUMNS.has(name) ? { use, name } : undefined)
  return {
    uses: [use],
    column,
    qualified(wanted, name, schema) {
      if (wanted !== (alias ?? stored.name)) return undefined
      if (schema !== undefined && (alias !== undefined || schema !== stored.schema)) return UNCLEAR
      return column(name) ?? UNCLEAR
    },
  }
}

/**
 * Picks among a name's meanings at one query level. A known one wins: PostgreSQL would refuse an ambiguous reference.
 */
function single(found: readonly Meaning[]): Meaning {
  spend(found.length * SMALL_STEP)
  const known = found.filter((each) => typeof each === 'object')
  if (known.length === 1) return known[0]
  return found.some((each) => each !== undefined) ? UNCLEAR : undefined
}

/** @param merged the columns of USING, which both sides may have; undefined for NATURAL */
export function joinItem(left: Item, right: Item, type: string, merged: readonly string[] | undefined): Item {
  return {
    uses: [...left.uses, ...right.uses],
    column(name) {
      spend(SMALL_STEP)
      const sides = [left.column(name), right.column(name)]
      if (merged === undefined) return sides.includes(undefined) ? single(sides) : UNCLEAR
      if (!merged.includes(name)) return single(sides)
      return (type === 'JOIN_FULL' ? undefined : sides[type === 'JOIN_RIGHT' ? 1 : 0]) ?? UNCLEAR
    },
    qualified: (...path) => single([left.qualified(...path), right.qualified(...path)]),
  }
}

/** Returns the parts of a qualified name, with undefined for `*`. */
export const namesOf = (nodes: readonly Node[] = []): (string | undefined)[] =>
  nodes.map((node) => ('String' in node ? node.String.sval : undefined))

/** Returns the table column that an expression refers to, if that is certain. */
export function columnOf(node: Node | undefined, innermost: Scope): Column | undefined {
  const meaning = meaningOf(node, innermost)
  return typeof meaning === 'object' && 'use' in meaning ? meaning : undefined
}

/** Resolves a column reference. Returns undefined only if no entry of FROM can have such a column. */
export function meaningOf(node: Node | undefined, innermost: Scope): Meaning {
  return node !== undefined && 'ColumnRef' in node ? resolve(namesOf(node.ColumnRef.fields), innermost) : undefined
}

/** Like {@link meaningOf}, for the parts of a qualified name. */
export function resolve(path: readonly (string | undefined)[], innermost: Scope): Meaning {
  const [name, alias, schema] = path.toReversed()
  if (name === undefined) return undefined
  for (let scope: Scope | undefined = innermost; scope !== undefined; scope = scope.outer) {
    const found = single(
      scope.items.map((item) => (alias === undefined ? item.column(name) : item.qualified(alias, name, schema))),
    )
    if (found !== undefined) return found
  }
  return undefined
}
