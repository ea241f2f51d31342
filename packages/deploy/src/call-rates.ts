import { z } from 'zod'

/** More than any process answers: it switches a limit off. */
const CALLS_PER_S_MAX = 1_000_000

const rate = z.int().min(1).max(CALLS_PER_S_MAX).optional()

/** The rate limits of servers, nodes and agents for people and applications. `withLimits` of `@meridian/rpc` has the defaults. */
export const callRatesField = z.strictObject({
  failover: rate,
  changes: rate,
  reads: rate,
  total: rate,
  map: rate,
  data: rate,
})

export type CallRates = z.output<typeof callRatesField>
