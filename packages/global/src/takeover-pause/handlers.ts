import type { HybridClock } from '@meridian/hlc'
import type { PauseTakeoversRequest, TakeoverPause, TakeoverServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { StampedWriter } from '@meridian/store'
import type { Operation, Store, Txn, TxnOutcome } from '@meridian/store'
import { identityText, invalidField, MeridianError, operationId, wallMsIn } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { unlessRepeated } from '../ownership/operation-record.ts'
import { asApplied } from '../ownership/ownership-service.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import { checkedReason } from '../request-checks.ts'
import { PAUSE_KEY, PAUSE_MS_MAX, PAUSE_MS_MIN, pauseCodec, pauseOf, toWirePause } from './pause-record.ts'
import type { PauseRecord } from './pause-record.ts'

export interface PauseParts {
  readonly globalStore: Store
  readonly globalView: GlobalView
  readonly ownership: Pick<OwnershipService, 'catchUp'>
  readonly hlc: HybridClock
  readonly wallMs: () => number
}

export function pauseHandlers(parts: () => PauseParts): HandlersOf<typeof TakeoverServiceDefinition> {
  return {
    getTakeovers: async (_, { signal }) => {
      const server = parts()
      await server.ownership.catchUp(signal)
      return { pause: presentPause(server) }
    },

    pauseTakeovers: async (request, { caller, signal }) => {
      const server = parts()
      const { globalStore, globalView: view, hlc, wallMs } = server
      const reason = checkedReason(request.reason).trim()
      if (reason === '') throw invalidField('reason', 'reason: a pause of takeovers needs a reason')
      const operation = request.operation === '' ? undefined : operationId(request.operation)
      await server.ownership.catchUp(signal)
      const replaced = presentPause(server)
      const asked = ['pause', reason, request.forMs, request.until]
      const once = operation === undefined ? ALWAYS : await unlessRepeated(server, operation, asked, signal)
      if (once === undefined || (operation !== undefined && pauseOf(view)?.operation === operation))
        return { pause: replaced }
      const pause: PauseRecord = {
        reason,
        ...(caller !== undefined && { by: identityText(caller) }),
        ...(operation !== undefined && { operation }),
        ...checkedEnd(request, Math.round(wallMs())),
      }
      if (!request.validateOnly) {
        const txn = guarded(view, { kind: 'put', key: PAUSE_KEY, value: pauseCodec.encode(pause) }, once)
        // With a stamp, so that a server with a wrong clock sets no end.
        await applied(view, await new StampedWriter(globalStore, hlc, 'global').commit(txn, undefined, signal), signal)
      }
      return { pause: toWirePause(pause, wallMs()), replaced }
    },

    resumeTakeovers: async ({ validateOnly }, { signal }) => {
      const server = parts()
      const { globalStore, globalView: view } = server
      await server.ownership.catchUp(signal)
      const ended = presentPause(server)
      if (ended !== undefined && !validateOnly)
        await applied(view, await globalStore.txn(guarded(view, { kind: 'delete', key: PAUSE_KEY }), signal), signal)
      return { ended }
    },
  }
}

/** The pause as this server has applied it. It asks nobody. */
export function presentPause(server: {
  readonly globalView: Pick<GlobalView, 'record'>
  readonly wallMs: () => number
}): TakeoverPause | undefined {
  const pause = pauseOf(server.globalView)
  return pause && toWirePause(pause, server.wallMs())
}

const ALWAYS: Txn = { guards: [], operations: [] }

const guarded = (view: GlobalView, operation: Operation, { guards, operations } = ALWAYS): Txn => ({
  guards: [asApplied(view, PAUSE_KEY), ...guards],
  operations: [operation, ...operations],
})

async function applied(view: GlobalView, outcome: TxnOutcome, signal: AbortSignal): Promise<void> {
  if (!outcome.committed)
    throw new MeridianError('RANGE_BUSY', 'the pause changed just now; see meridian takeovers status, and try again')
  await view.mirror.waitFor(outcome.revision, signal)
}

function checkedEnd({ forMs, until }: PauseTakeoversRequest, nowMs: number): Pick<PauseRecord, 'until' | 'lengthMs'> {
  if ((forMs === undefined) === (until === undefined))
    throw invalidField('forMs', 'a pause of takeovers needs an end: give either forMs or until')
  const lengthMs = forMs ?? wallMsIn('until', until ?? '') - nowMs
  if (lengthMs >= PAUSE_MS_MIN && lengthMs <= PAUSE_MS_MAX)
    return { until: new Date(nowMs + lengthMs).toISOString(), lengthMs }
  const field = until === undefined ? 'forMs' : 'until'
  throw invalidField(
    field,
    `${field}: a pause lasts from 1s to 24h, and it is now ${new Date(nowMs).toISOString()}. ` +
      'For a longer one, pause again before the end',
  )
}
