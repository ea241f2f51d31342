import { GLOBAL_TIER } from '@meridian/history'
import { LedgerServiceDefinition } from '@meridian/protocol'
import type { GetConsumersRequest, GetConsumersResponse } from '@meridian/protocol'
import { decodeRange, getOrInsert, isMeridianError, keyspacePrefix, MeridianError } from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import { addressOf, KEYSPACE } from '../cluster/plan.ts'
import type { SimCluster } from '../cluster/sim-cluster.ts'
import type { Life } from '../kernel/process.ts'
import type { Handled } from '../net/network.ts'
import type { SimRecorder } from './sim-recorder.ts'

/** More than a simulated region has. */
const CONSUMERS_MAX = 1000

/** An answer names only those that lack the generation. The ledger has just heard this router, so leaving it out is a claim. */
function isClaimed({ obstacles, consumers, applied, total }: GetConsumersResponse, router: string): boolean {
  if (obstacles.length > 0) return false
  return applied === total || consumers.every((each) => each.name !== router || each.applied)
}

/** After each report of a router, asks the ledger of that server who has the newest generation, as `meridian wait` does. */
export class LedgerRecording {
  readonly #sim: SimCluster
  readonly #recorder: SimRecorder
  /** The last claim of each server about each router. Positions only rise, so the first of equal claims is enough. */
  readonly #claimed = new Map<string, string>()
  readonly #decoded = new WeakMap<Uint8Array, RangeDescriptor>()

  constructor(sim: SimCluster, recorder: SimRecorder) {
    this.#sim = sim
    this.#recorder = recorder
  }

  handled({ life, client, method, response }: Handled): void {
    if (method !== 'MapService/ReportPositions' || response === undefined) return
    this.#ask(life, client).catch((error: unknown) => {
      // A server refuses if it is not the controller, or does not know the range yet.
      if (!isMeridianError(error)) this.#sim.fail(life.process.name, 'ledger', error)
    })
  }

  async #ask(server: Life, router: string): Promise<void> {
    const [newest] = this.#sim
      .store(GLOBAL_TIER)
      .cluster.settled()
      .list(keyspacePrefix(KEYSPACE))
      .map(({ value }) => getOrInsert(this.#decoded, value, decodeRange))
      .toSorted((a, b) => Number(b.generation - a.generation))
    if (newest === undefined) return
    const { rangeId, generation } = newest
    const claim = { router, life: this.#sim.process(router).lives, range: rangeId, gen: String(generation) }
    const [pair, text] = [`${server.process.name} ${router}`, `${claim.life} ${rangeId} ${generation}`]
    if (this.#claimed.get(pair) === text) return
    if (!isClaimed(await this.#call(server, { rangeId, generation, limit: CONSUMERS_MAX }), router)) return
    this.#claimed.set(pair, text)
    this.#recorder.by(server, { kind: 'ledger.claim', ...claim })
  }

  /** Calls the handler itself. A message would draw random numbers, and so change the run of every seed. */
  async #call(server: Life, request: GetConsumersRequest): Promise<GetConsumersResponse> {
    const listener = this.#sim.network.listenerAt(addressOf(server.process.name))
    if (listener === undefined) throw new MeridianError('UNAVAILABLE', 'the server is shutting down')
    const handler = listener.services.get(LedgerServiceDefinition.fullName)?.handlers['getConsumers']
    if (handler === undefined) throw new Error(`assertion: ${server.process.name} has no ledger`)
    // The handler of this method gave it.
    return (await handler(request, { signal: listener.closing.signal, caller: undefined })) as GetConsumersResponse
  }
}
