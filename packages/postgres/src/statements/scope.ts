import type { Node } from 'libpg-query'
import { SYSTEM_COLUMNS } from './allow-list.ts'
import type { Table } from './catalog.ts'
import { SMALL_STEP, spend } from './work-limit.ts'

// Resolves column references to tables by PostgreSQL's scoping rules, for the analyzer that finds which tenants a
// statement can reach. It must never guess: if `tenant_id = 1` were credited to the wrong table, a read of all tenants
// would be routed as a read of one.

/** One mention of a table. */
export interface Use {
  readonly table: Table
  /** For the target of an INSERT: `plain` without ON CONFLICT. `blind` if its rows may conflict with those of any tenant. */
  readonly insert?: 'plain' | 'upsert' | 'blind'
  /** The inserted rows are of new tenants, or of none. */
  readonly isSignUp?: boolean
}

export interface Column {
  readonly use: Use
  readonly name: string
}

/** The name may refer to something in this scope, but the analyzer cannot determine what. */
export const UNCLEAR = 'unclear'
type Meaning = Column | typeof UNCLEAR | undefined

/** An entry of FROM, which may be a join. */
export interface Item {
  /** The table uses whose rows a condition on this item filters. */
  readonly uses: readonly Use[]
  column(name: string): Meaning
  /** @param schema if the reference has three parts */
  qualified(alias: string, name: string, schema: string | undefined): Meaning
}

/** Those columns of a query that take all their values from a column of a table, by their names. */
export type Outputs = ReadonlyMap<string, Column>

export interface Scope {
  readonly items: readonly Item[]
  /** The visible common table expressions, by name. */
  readonly ctes: ReadonlyMap<string, Outputs>
  readonly outer: Scope | undefined
}

/** A subquery, a function or a view: its columns are not known. @param alias undefined if it is not known either */
export const unknownItem = (alias: string | undefined): Item => ({
  uses: [],
  column: () => UNCLEAR,
  qualified: (wanted) => (alias === undefined || wanted === alias ? UNCLEAR : undefined),
})

/**
 * A reference to a CTE. Conditions on it filter no table, but its columns can confine the tables that are joined to it.
 */
export function cteItem(outputs: Outputs, alias: string): Item {
  const column = (name: string): Meaning => outputs.get(name) ?? UNCLEAR
  return { uses: [], column, qualified: (wanted, name) => (wanted === alias ? column(name) : undefined) }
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
  return meaning === UNCLEAR ? undefined : meaning
}

/** Resolves a column reference. Returns undefined only if no entry of FROM can have such a column. */
export function meaningOf(node: Node | undefined, innermost: Scope): Meaning {
  if (node === undefined || !('ColumnRef' in node)) return undefined
  const [name, alias, schema] = namesOf(node.ColumnRef.fields).toReversed()
  if (name === undefined) return undefined
  for (let scope: Scope | undefined = innermost; scope !== undefined; scope = scope.outer) {
    const found = single(
      scope.items.map((item) => (alias === undefined ? item.column(name) : item.qualified(alias, name, schema))),
    )
    if (found !== undefined) return found
  }
  return undefined
}
