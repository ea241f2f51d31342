// Who may take a range over. An automatic takeover by an asynchronous standby loses acknowledged writes, even if the network
// was only cut for ten seconds. So it needs a standby that is in step, or a loss that an operator has stated.
import { MeridianError } from '../errors.ts'
import { durationMs } from '../text/duration-text.ts'
import type { FailoverPolicy, RangeDescriptor } from './range-descriptor.ts'

/** The fields of a range that decide about its takeover. */
export type TakeoverPolicy = Pick<RangeDescriptor, 'failover' | 'budgetMs' | 'maxLagMs' | 'anyLag'>

/** The loss that an automatic takeover may cause: so many ms of acknowledged writes, or any. */
export type MaxLag = number | 'any'

/** About the time that a person needs to respond. */
export const DEFAULT_BUDGET_MS = 300_000

/** The owner of a lost region may write until its lease ends, so its standby could hardly meet a shorter limit. */
const MAX_LAG_MS_MIN = 15_000

/** The policy that an operator states. A lag implies `auto`, and `manual` the default budget. */
export function statedPolicy({
  maxLag,
  failover = maxLag === undefined ? 'manual' : 'auto',
  budgetMs = failover === 'manual' ? DEFAULT_BUDGET_MS : 0,
}: {
  readonly failover?: FailoverPolicy | undefined
  readonly budgetMs?: number | undefined
  readonly maxLag?: MaxLag | undefined
}): TakeoverPolicy {
  if (maxLag !== 'any') return { failover, budgetMs, ...(maxLag !== undefined && { maxLagMs: maxLag }) }
  return { failover, budgetMs, ...(failover === 'auto' && { anyLag: true }) }
}

/** Undefined: the operator has stated no loss. A limit wins, because a server of 0.8.0 sets one without clearing `anyLag`. */
export function maxLagOf({ maxLagMs, anyLag }: Pick<TakeoverPolicy, 'maxLagMs' | 'anyLag'>): MaxLag | undefined {
  return maxLagMs ?? (anyLag === true ? 'any' : undefined)
}

export function samePolicy(a: TakeoverPolicy, b: TakeoverPolicy): boolean {
  return a.failover === b.failover && a.budgetMs === b.budgetMs && maxLagOf(a) === maxLagOf(b)
}

/** How long the owner may write after its last renewal, ms, if that is longer than the region lease. */
export function budgetOf({ failover, budgetMs }: Pick<RangeDescriptor, 'failover' | 'budgetMs'>): number {
  return failover === 'manual' ? budgetMs : 0
}

/** Says why an operator cannot state this limit; undefined if it is valid. Earlier releases have stored shorter ones. */
export function lagLimitComplaint(maxLagMs: number): string | undefined {
  if (maxLagMs >= MAX_LAG_MS_MIN) return undefined
  return (
    `a lag limit is at least ${MAX_LAG_MS_MIN / 1000}s, because it includes what a cut-off owner writes until its lease ends. ` +
    'For no loss at all, use synchronous mode and --failover auto'
  )
}

/** Reads `30s` or `any`. @throws MeridianError INVALID_ARGUMENT */
export function parseMaxLag(text: string): MaxLag {
  if (text === 'any') return text
  const ms = durationMs(text)
  const complaint = lagLimitComplaint(ms)
  if (complaint !== undefined) throw new MeridianError('INVALID_ARGUMENT', complaint)
  return ms
}

/** What a person is told when the ranges of a lost region wait for a decision. */
export const failoverAdvice = (region: string): string =>
  `a takeover can lose acknowledged writes, so a person decides. Wait for ${region}, or see the cost and accept it with: ` +
  `meridian region failover ${region}`
