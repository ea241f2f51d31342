/** In the order of the fields of the message `TaxUsage`, which describes them. */
const USAGE_FIELDS = [
  'transactions',
  'roundTrips',
  'switchRoundTrips',
  'tenantChanges',
  'commits',
  'globalWrites',
  'globalRoundTrips',
  'globalEarlyRoundTrips',
  'waitedMs',
  'distanceMs',
  'standbyMs',
  'globalMs',
  'holdMs',
] as const

export type Usage = Record<(typeof USAGE_FIELDS)[number], number>

/**
 * The usage of the clients in one region, while their tenant had one owner.
 */
export interface Flow {
  readonly clientRegion: string
  readonly owner: string
  readonly usage?: Usage | undefined
}

/**
 * @param counts in the order of `USAGE_FIELDS`; missing ones are 0
 */
export const usageOf = (counts: readonly number[] = []): Usage => ({
  transactions: counts[0] ?? 0,
  roundTrips: counts[1] ?? 0,
  switchRoundTrips: counts[2] ?? 0,
  tenantChanges: counts[3] ?? 0,
  commits: counts[4] ?? 0,
  globalWrites: counts[5] ?? 0,
  globalRoundTrips: counts[6] ?? 0,
  globalEarlyRoundTrips: counts[7] ?? 0,
  waitedMs: counts[8] ?? 0,
  distanceMs: counts[9] ?? 0,
  standbyMs: counts[10] ?? 0,
  globalMs: counts[11] ?? 0,
  holdMs: counts[12] ?? 0,
})

export function sumOfFlows(flows: readonly Pick<Flow, 'usage'>[]): Usage {
  const sum = usageOf()
  for (const { usage } of flows) if (usage) for (const field of USAGE_FIELDS) sum[field] += usage[field]
  return sum
}

export const lostMsOf = ({ distanceMs, standbyMs, globalMs, holdMs }: Usage): number =>
  distanceMs + standbyMs + globalMs + holdMs

/**
 * The inverse of `usageOf`.
 */
export const countsOf = (usage: Readonly<Usage>): number[] => [
  usage.transactions,
  usage.roundTrips,
  usage.switchRoundTrips,
  usage.tenantChanges,
  usage.commits,
  usage.globalWrites,
  usage.globalRoundTrips,
  usage.globalEarlyRoundTrips,
  usage.waitedMs,
  usage.distanceMs,
  usage.standbyMs,
  usage.globalMs,
  usage.holdMs,
]
