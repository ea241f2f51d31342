import { budgetOf, integer, keyField, keyspaceName, rangeIsOpen, RecordCodec, text } from '@meridian/topology'
import type { KeyRange, KeyspaceName, OperationId, OwnershipChange } from '@meridian/topology'

/**
 * The old budget of keys whose budget was lowered. `set-policy` writes this record in the same commit as the new
 * budget. A region that has not heard of the change may still go on by the old budget, and no lease shows when it has
 * heard. So the failover controller waits for the old budget, counted from when it first saw this record, before it
 * takes any of these keys. Then it deletes the record.
 */
export interface BudgetHold extends KeyRange {
  readonly keyspace: KeyspaceName
  readonly budgetMs: number
}

/** The hold that covers every budget which a change lowers. Nobody writes to a vacant range, so it needs none. */
export function holdAfter({ puts, touched }: OwnershipChange): BudgetHold | undefined {
  const lowered = puts.flatMap((range) => {
    const before = touched.find(({ rangeId }) => rangeId === range.rangeId)
    return before?.owner === range.owner && rangeIsOpen(before) && budgetOf(range) < budgetOf(before) ? [before] : []
  })
  const [first, last] = [lowered[0], lowered.at(-1)]
  if (first === undefined || last === undefined) return undefined
  return { keyspace: first.keyspace, start: first.start, end: last.end, budgetMs: Math.max(...lowered.map(budgetOf)) }
}

export const BUDGET_HOLD_PREFIX = '/budget-hold/'
export const budgetHoldKey = (operation: OperationId): string => BUDGET_HOLD_PREFIX + operation

const budgetHolds = new RecordCodec<BudgetHold>('budget hold', {
  keyspace: text(keyspaceName),
  start: keyField,
  end: keyField,
  budgetMs: integer(),
})

export const encodeBudgetHold = (hold: BudgetHold): Uint8Array => budgetHolds.encode(hold)
/** @throws Error on bytes that this version cannot read */
export const decodeBudgetHold = (bytes: Uint8Array): BudgetHold => budgetHolds.decode(bytes)
