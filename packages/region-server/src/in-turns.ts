import { setImmediate as turn } from 'node:timers/promises'

// Prevents work on thousands of tenants or ranges from blocking the event loop, in which the server also renews its leases
// and elections. Checking 5,000 orders takes 0.2 s of CPU time, which lasts for seconds on an overloaded host.

const ITEMS_PER_TURN = 256

/** Lets other work run between two passes over these items, if they are many. */
export async function giveWay(items: readonly unknown[]): Promise<void> {
  if (items.length > ITEMS_PER_TURN) await turn()
}

/** Whether a loop calls {@link giveWay} before the item at this index. */
export const beginsTurn = (at: number): boolean => at % ITEMS_PER_TURN === 0

/** As `flatMap`, but other work runs in between. */
export async function flatMapInTurns<T, U>(items: readonly T[], map: (item: T, at: number) => U[]): Promise<U[]> {
  const mapped: U[] = []
  for (const [at, item] of items.entries()) {
    if (beginsTurn(at)) await giveWay(items)
    mapped.push(...map(item, at))
  }
  return mapped
}
