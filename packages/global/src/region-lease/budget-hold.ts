import {
  budgetOf,
  deletedKey,
  integer,
  keyField,
  keyspaceName,
  nodesIn,
  rangeIsOpen,
  rangesOverlap,
  RecordCodec,
  text,
} from '@meridian/topology'
import type {
  InPool,
  KeyRange,
  KeyspaceName,
  NodeRecord,
  OperationId,
  OwnershipChange,
  RangeDescriptor,
  Revision,
} from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'

/**
 * The old budget of keys whose budget was lowered. `set-policy` writes this record in the same commit as the new
 * budget. A region that has not heard of the change may still go on by the old budget. So the failover controller takes none of
 * these keys until all nodes of their owner have shortened their leases, or it has known this record for the old budget. Then it
 * deletes the record.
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

export const isHeld = (hold: BudgetHold, range: RangeDescriptor): boolean =>
  hold.keyspace === range.keyspace && rangesOverlap(hold, range)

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

type View = Pick<GlobalView, 'budgetHolds' | 'deleted' | 'record'>

/** The revision at which a budget was last lowered, of those that somebody still waits for. A deletion ends a budget too. */
export function lastLowering(view: View): Revision {
  const deletions = [...view.deleted].filter(([, { finished, budgetMs }]) => !finished && budgetMs > 0)
  return [...[...view.budgetHolds.keys()].map(budgetHoldKey), ...deletions.map(([keyspace]) => deletedKey(keyspace))]
    .map((key) => view.record(key)?.modRevision ?? NONE)
    .reduce((a, b) => (a > b ? a : b), NONE)
}

/** Whether no node of the pool has a lease by a budget that was lowered at this revision. Nodes that are down count too. */
export function haveShortened(
  nodes: Iterable<NodeRecord> | undefined,
  of: InPool,
  revision: Revision | undefined,
): boolean {
  const own = nodesIn(nodes ?? [], of).filter(({ duty }) => duty !== 'decommissioned')
  return revision !== undefined && own.length > 0 && own.every(({ shortenedTo = 0n }) => shortenedTo >= revision)
}

const NONE = 0n as Revision
