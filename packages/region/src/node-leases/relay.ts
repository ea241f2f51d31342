import type { Clock, LoopScope } from '@meridian/loop'
import { decodeErrorDetails, encodeErrorDetails } from '@meridian/protocol'
import type { RelayedAnswer, RelayRequest, RelayResponse, RelayServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { isMeridianError, MeridianError, nodeEpoch, nodeId, revision } from '@meridian/topology'
import type { NodeId, Revision } from '@meridian/topology'
import type { RegionController } from '../controller/controller.ts'
import type { RenewalAnswer, RenewalRequest } from './renewal-batcher.ts'

/** A server makes at most one call in this time, ms. The first one after a pause is made at once. */
const RELAY_EVERY_MS = 25
/** The pause after a large batch is longer, ms. A call costs as much as dozens of its renewals, and they wait for a commit anyway. */
const PAUSE_AFTER = { msPerRenewal: 4, msMax: 100 }
/** How long a server tries to reach a controller, ms. Longer than a planned change of controller. */
const RELAY_MS_MAX = 1200
/** How long it waits for the answer of a busy controller, ms. A node waits as long, and asks other servers meanwhile. */
const ANSWER_MS_MAX = 4000
const NO_ERROR = Buffer.alloc(0)

type Controller = Pick<RegionController, 'isController' | 'controllerAddress' | 'renew' | 'acting'>

export interface RelayOptions {
  readonly controller: Controller
  /** Calls `Relay` of another server. */
  readonly send: (
    address: string,
    request: RelayRequest,
    timeoutMs: number,
    signal: AbortSignal,
  ) => Promise<RelayResponse>
  readonly clock: Clock
  readonly scope: LoopScope
}

interface Waiting extends PromiseWithResolvers<RenewalAnswer> {
  readonly request: RenewalRequest
  readonly untilMs: number
}

/**
 * Brings what the nodes of this server say to the controller, in batches. A lease counts from before the node sent its renewal, so
 * the way through this server can only shorten it.
 */
export class Relay {
  readonly #options: RelayOptions
  #waiting: Waiting[] = []
  #lost: NodeId[] = []
  #isSending = false

  constructor(options: RelayOptions) {
    this.#options = options
  }

  /** @throws as `RegionController.renew`; NOT_CONTROLLER if no controller was reached */
  async renew(request: RenewalRequest, signal: AbortSignal): Promise<RenewalAnswer> {
    const { controller, clock } = this.#options
    const untilMs = clock.nowMs() + RELAY_MS_MAX
    try {
      if (controller.isController) return await controller.renew(request, signal)
    } catch (error) {
      if (!isMeridianError(error, 'LEADERSHIP_LOST')) throw error
    }
    const waiting = { ...Promise.withResolvers<RenewalAnswer>(), request, untilMs }
    this.#queue(waiting)
    return await waiting.promise
  }

  /** The stream of this node broke. If no controller hears of it, the node's silence decides. */
  lost(node: NodeId): void {
    this.#lost.push(node)
    this.#flush()
  }

  #queue(waiting: Waiting): void {
    const { clock, scope } = this.#options
    if (scope.signal.aborted || waiting.untilMs - clock.nowMs() < RELAY_EVERY_MS)
      return waiting.reject(unreached('This server reaches no controller.'))
    this.#waiting.push(waiting)
    this.#flush()
  }

  #flush(): void {
    const { clock, scope } = this.#options
    if (this.#isSending) return
    this.#isSending = true
    scope.start('relay', async (signal) => {
      while (this.#waiting.length + this.#lost.length > 0) {
        const [batch, lost] = [this.#waiting.splice(0), this.#lost.splice(0)]
        // Its answer waits for a commit. The next batch does not wait for that.
        scope.start('relay', () => this.#send(batch, lost, signal))
        const pauseMs = Math.min(PAUSE_AFTER.msMax, PAUSE_AFTER.msPerRenewal * batch.length)
        await clock.sleep(Math.max(RELAY_EVERY_MS, pauseMs), signal).catch(() => {})
      }
      this.#isSending = false
    })
  }

  async #send(batch: readonly Waiting[], lostNodeIds: NodeId[], signal: AbortSignal): Promise<void> {
    const { controller, send } = this.#options
    const address = controller.controllerAddress
    const request = { renewals: batch.map(({ request: each }) => ({ forgoesLease: false, ...each })), lostNodeIds }
    let answers: RelayedAnswer[] = []
    try {
      if (controller.isController) ({ answers } = await relayed(controller, request, signal))
      else if (address !== undefined) ({ answers } = await send(address, request, ANSWER_MS_MAX, signal))
    } catch {
      // The renewals without an answer are queued again.
    }
    for (const [at, waiting] of batch.entries()) {
      const answer = answers[at]
      const error = answer && errorOf(answer)
      if (answer === undefined || error?.code === 'LEADERSHIP_LOST') this.#queue(waiting)
      else if (error !== undefined) waiting.reject(error)
      else waiting.resolve({ leaseMs: answer.leaseMs, revision: answer.revision as Revision })
    }
  }
}

const unreached = (why: string): MeridianError => new MeridianError('NOT_CONTROLLER', why)

function errorOf({ error, message }: RelayedAnswer): MeridianError | undefined {
  if (error.length === 0) return undefined
  return decodeErrorDetails(error, message) ?? new MeridianError('UNAVAILABLE', message)
}

/** The controller's side. @throws MeridianError NOT_CONTROLLER */
function relayed(
  controller: Pick<Controller, 'acting'>,
  request: RelayRequest,
  signal: AbortSignal,
): Promise<RelayResponse> {
  return controller.acting(async (term) => {
    for (const id of request.lostNodeIds) term.probes.begin(nodeId(id))
    const answers = request.renewals.map(async (wire): Promise<RelayedAnswer> => {
      try {
        return { ...(await term.renew(fromWireRenewal(wire), signal)), error: NO_ERROR, message: '' }
      } catch (error) {
        if (!isMeridianError(error)) throw error
        return { leaseMs: 0, revision: 0n, error: Buffer.from(encodeErrorDetails(error)), message: error.message }
      }
    })
    return { answers: await Promise.all(answers) }
  })
}

export const fromWireRenewal = (wire: {
  readonly nodeId: string
  readonly nodeEpoch: bigint
  readonly appliedRevision: bigint
  readonly forgoesLease?: boolean | undefined
}): RenewalRequest => ({
  nodeId: nodeId(wire.nodeId),
  nodeEpoch: nodeEpoch(wire.nodeEpoch),
  appliedRevision: revision(wire.appliedRevision),
  forgoesLease: wire.forgoesLease === true,
})

export interface RelayParts {
  readonly controller: Pick<Controller, 'acting'>
}

export function relayHandlers(parts: () => RelayParts): HandlersOf<typeof RelayServiceDefinition> {
  return { relay: (request, call) => relayed(parts().controller, request, call.signal) }
}
