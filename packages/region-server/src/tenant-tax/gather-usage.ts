import { UsageServiceDefinition } from '@meridian/protocol'
import type { ReadUsageRequest, ReadUsageResponse, TaxGap, TaxWindow } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { USAGE_KEPT_MS } from '@meridian/tax'
import { invalidField, messageOf } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { wallMsOf } from './usage-handlers.ts'

const SINCE_MS_DEFAULT = 3_600_000
/** Below the usual limit of a call, so that a silent region costs only its own answer, ms. */
const WAIT_MS = 4000

export interface GatheredUsage {
  readonly window: TaxWindow
  /** By the region of the clients. */
  readonly answers: ReadonlyMap<string, ReadUsageResponse>
  readonly unknown: TaxGap[]
}

/** Asks the servers of these regions for what their proxies have counted. */
export async function gatherUsage(
  server: ServerParts,
  regions: readonly RegionId[],
  asked: ReadUsageRequest,
  signal: AbortSignal,
): Promise<GatheredUsage> {
  if (!(asked.sinceMs >= 0 && asked.sinceMs <= USAGE_KEPT_MS))
    throw invalidField('sinceMs', `sinceMs: at most ${USAGE_KEPT_MS}, which is a day`)
  const request = { ...asked, sinceMs: asked.sinceMs || SINCE_MS_DEFAULT }
  const nowMs = wallMsOf(server)
  const askedWindow = { fromWallMs: nowMs - request.sinceMs, toWallMs: nowMs }
  const ask = async (region: RegionId): Promise<[string, ReadUsageResponse | string]> => {
    const results = await Promise.allSettled(
      (server.globalView.regions.get(region)?.servers ?? []).map((address) =>
        clientOf(UsageServiceDefinition, server.pool.channel(address)).readUsage(request, {
          timeoutMs: WAIT_MS,
          signal,
        }),
      ),
    )
    const answers = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
    const [fullest] = answers.toSorted((a, b) => missingMs(a, askedWindow) - missingMs(b, askedWindow))
    const failure = results.find((result) => result.status === 'rejected')
    return [region, fullest ?? `no server answers: ${failure ? messageOf(failure.reason) : 'none is known'}`]
  }
  const results = new Map(await Promise.all(regions.map(ask)))
  signal.throwIfAborted()
  // A later incarnation of a region's store says nothing about when the region joined.
  const firsts = [...server.globalView.regionStores].filter(
    ([, { incarnation }]) => incarnation <= server.globalIncarnation,
  )
  return withGaps(results, askedWindow, new Map(firsts.map(([region, { sinceWallMs }]) => [region, sinceWallMs])))
}

const missingMs = ({ unknown, startedWallMs }: ReadUsageResponse, { fromWallMs }: TaxWindow): number =>
  [...unknown, { fromWallMs, toWallMs: startedWallMs }].reduce(
    (sum, gap) => sum + Math.max(0, gap.toWallMs - Math.max(gap.fromWallMs, fromWallMs)),
    0,
  )

/**
 * The window begins with the first counted transaction. So a young cluster has no gap.
 *
 * @param results a string says why the region has no answer
 * @param joinedWallMs when the first server of each region registered it. A region had no clients before that
 */
export function withGaps(
  results: ReadonlyMap<string, ReadUsageResponse | string>,
  asked: TaxWindow,
  joinedWallMs: ReadonlyMap<string, number> = new Map(),
): GatheredUsage {
  const answers = new Map([...results].flatMap(([region, each]) => (typeof each === 'string' ? [] : [[region, each]])))
  const firsts = [...answers.values()].flatMap(({ firstWallMs }) => firstWallMs ?? [])
  const starts = [...answers.values()].map(({ startedWallMs }) => startedWallMs)
  const beginMs = firsts.length > 0 ? Math.min(...firsts) : Math.max(asked.fromWallMs, ...starts)
  const window = { fromWallMs: Math.min(beginMs, asked.toWallMs), toWallMs: asked.toWallMs }
  const unknown = [...results].flatMap(([region, result]): TaxGap[] => {
    const whole = { region, proxy: '', ...window }
    if (typeof result === 'string') return [{ ...whole, reason: result, ongoing: true }]
    const fromWallMs = Math.max(beginMs, joinedWallMs.get(region) ?? 0)
    const lost = {
      ...whole,
      fromWallMs,
      reason: 'its servers have restarted',
      toWallMs: result.startedWallMs,
      ongoing: false,
    }
    // After the start of the time asked for: a gap before the first transaction may hide earlier ones.
    const gaps = result.unknown.filter((gap) => gap.ongoing || gap.toWallMs > asked.fromWallMs)
    return result.startedWallMs > fromWallMs ? [lost, ...gaps] : gaps
  })
  return { window, answers, unknown }
}
