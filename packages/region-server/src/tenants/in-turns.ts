import { setImmediate as turn } from 'node:timers/promises'

// Prevents a job of thousands of tenants from blocking the event loop, in which the server also renews its leases and
// elections. Checking 5,000 orders takes 0.2 s of CPU time, which lasts for seconds on an overloaded host.

const TENANTS_PER_TURN = 256

/** Lets other work run between two passes over these tenants, if they are many. */
export async function giveWay(tenants: readonly unknown[]): Promise<void> {
  if (tenants.length > TENANTS_PER_TURN) await turn()
}

/** As `flatMap`, but other work runs in between. */
export async function flatMapInTurns<T, U>(tenants: readonly T[], map: (tenant: T, at: number) => U[]): Promise<U[]> {
  const mapped: U[] = []
  for (const [at, tenant] of tenants.entries()) {
    if (at % TENANTS_PER_TURN === 0) await giveWay(tenants)
    mapped.push(...map(tenant, at))
  }
  return mapped
}
