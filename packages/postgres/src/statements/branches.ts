// Follows an OR whose branches speak of different tables. In
// `from folders f join carts c on c.tenant_id = f.tenant_id where c.tenant_id = 5 or f.due`, neither table has a condition that
// all its rows must meet. But each joined row meets some branch, and under one branch both tables are narrow: they belong to
// tenant 5, or to the tenants that have a due folder.
//
// So each branch gets its own copy of the joined uses (mentions of tables), with the statement's conditions and those of the
// branch. A use then reaches only the tenants of its copies.

import { useOf } from './pins.ts'
import type { Condition } from './pins.ts'
import type { Column, Use } from './scope.ts'
import { SMALL_STEP, spend } from './work-limit.ts'

/** The most copies of uses for one statement. An OR that needs more is left out. */
const COPIES_MAX = 48

/** An OR in WHERE or ON. */
export interface Disjunction {
  /** The joined uses whose rows matter only if some branch is true. */
  readonly uses: readonly Use[]
  readonly branches: readonly (readonly Condition[])[]
}

/** Returns the conditions of the copies, and those that tie each use of a tenant table to its copies. */
export function conditionsByBranch(disjunctions: readonly Disjunction[], all: readonly Condition[]): Condition[] {
  let copiesLeft = COPIES_MAX
  return disjunctions.flatMap(({ uses, branches }) => {
    const spansUses = new Set(branches.flat().map(useOf)).size > 1
    if (!spansUses || branches.some(({ length }) => length === 0) || uses.length * branches.length > copiesLeft)
      return []
    copiesLeft -= uses.length * branches.length
    spend(all.length * SMALL_STEP)
    const common = all.filter((each) => uses.includes(useOf(each)))
    const copies = branches.map(() => new Map(uses.map((use): [Use, Use] => [use, { ...use, isBranch: true }])))
    const ties = uses.flatMap((use): Condition[] => {
      const { tenant: name, columns } = use.table
      if (name === undefined) return []
      const type = columns.get(name)?.type ?? 'text'
      const tie = (copy: Use = use): Condition[] => [{ target: { use, name }, source: { use: copy, name }, type }]
      return [{ use, branches: copies.map((copy) => tie(copy.get(use))) }]
    })
    return [
      ...copies.flatMap((copy, at) => [...common, ...(branches[at] ?? [])].map((each) => moved(each, copy))),
      ...ties,
    ]
  })
}

/** Returns a condition with copies in place of its uses. */
function moved(condition: Condition, copies: ReadonlyMap<Use, Use>): Condition {
  spend(SMALL_STEP)
  const move = <T extends Pick<Column, 'use'>>(each: T): T => ({ ...each, use: copies.get(each.use) ?? each.use })
  if ('predicate' in condition) return move(condition)
  if ('branches' in condition)
    return move({
      ...condition,
      branches: condition.branches.map((branch) => branch.map((each) => moved(each, copies))),
    })
  const { target, source } = condition
  return { ...condition, target: move(target), source: 'use' in source ? move(source) : source }
}
