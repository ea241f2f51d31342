import type { RegionAgent } from '@meridian/global'
import { withTimeLimit } from '@meridian/loop'
import type { Clock, DutyReport } from '@meridian/loop'
import { INCARNATION_KEY, isMeridianError } from '@meridian/topology'
import { appended, numbered } from './append-events.ts'
import type { EventExchange } from './event-exchange.ts'
import type { EventLog } from './event-log.ts'
import { compare } from './event-position.ts'
import { firstHead } from './event-records.ts'
import { GLOBAL_LOST, GLOBAL_RETURNED } from './event-types.ts'
import type { EventSource } from './publish-events.ts'

/** No renewal was answered for the first time, and then no read for the second, ms. An election of etcd takes less. */
const [SILENT_MS, READ_MS] = [8000, 3000]
/** It is back once it has answered for so long, ms. By then, a region that was cut off has heard from the sender. */
const STEADY_MS = 10_000
const LOOK_EVERY_MS = 2000

export interface GlobalWatchOptions {
  readonly source: Pick<EventSource, 'name' | 'storeId'>
  readonly agent: Pick<RegionAgent, 'globalAgeMs'>
  readonly exchange: Pick<EventExchange, 'noteGlobalTier'>
  readonly events: EventLog
  readonly clock: Clock
  readonly wallMs: () => number
}

/** Publishes that the region has lost the global tier, and that it has it again. For its controller. */
export async function watchGlobalTier(
  options: GlobalWatchOptions,
  signal: AbortSignal,
  report: DutyReport,
): Promise<void> {
  const { exchange, clock } = options
  let toldLost = isToldLost(options)
  let failedMs = toldLost ? clock.nowMs() : -Infinity
  for (exchange.noteGlobalTier(!toldLost); ; await clock.sleep(LOOK_EVERY_MS, signal)) {
    if (!(await answers(options, signal))) failedMs = clock.nowMs()
    const isLost = clock.nowMs() - failedMs < STEADY_MS
    exchange.noteGlobalTier(!isLost)
    try {
      if (isLost !== toldLost) await tell(options, isLost, signal)
      toldLost = isLost
      report.worked()
    } catch (error) {
      if (signal.aborted || !isMeridianError(error)) throw error
      report.failed(error)
      toldLost = isToldLost(options)
    }
  }
}

/** The read decides, because a region may have other reasons not to renew its lease. */
async function answers({ agent, events, clock }: GlobalWatchOptions, signal: AbortSignal): Promise<boolean> {
  if (agent.globalAgeMs() < SILENT_MS) return true
  const { globalStore } = events.store.tiers
  try {
    await withTimeLimit(clock, READ_MS, (late) => globalStore.get(INCARNATION_KEY, { signal: late }), signal)
    return true
  } catch {
    signal.throwIfAborted()
    return agent.globalAgeMs() < SILENT_MS
  }
}

function isToldLost({ events, source }: GlobalWatchOptions): boolean {
  const told = [...events.dropped, ...events.all].filter(
    ({ lane, type }) => lane === source.name && (type === GLOBAL_LOST || type === GLOBAL_RETURNED),
  )
  return told.toSorted(compare).at(-1)?.type === GLOBAL_LOST
}

async function tell(options: GlobalWatchOptions, isLost: boolean, signal: AbortSignal): Promise<void> {
  const { events, source } = options
  const event = { type: isLost ? GLOBAL_LOST : GLOBAL_RETURNED, wallMs: Math.round(options.wallMs()) }
  await events.store.commit(() => {
    if (isToldLost(options) === isLost) return []
    const head = events.heads.get(source.name) ?? firstHead(source.storeId)
    return appended(events, source.name, head, numbered(events, source.name, [event], event.wallMs))
  }, signal)
}
