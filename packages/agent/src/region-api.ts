import { hash } from 'node:crypto'
import { LinkedAbort } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { NodeServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool, ClientOf } from '@meridian/rpc'
import { isMeridianError, MeridianError } from '@meridian/topology'
import { MEMBERSHIP_LIMITS } from './membership-limits.ts'

export type NodeServiceClient = ClientOf<typeof NodeServiceDefinition>

const ANSWERED = new Error('the answer is no longer needed')

/**
 * The region's servers, for one loop of the node. It stays with one server while that server answers. If the server is
 * down or is not responsible, it tries the next. Each loop has its own object, because some calls need the controller.
 */
export class RegionApi {
  readonly #pool: ChannelPool
  readonly #addresses: readonly string[]
  #at = 0

  constructor(pool: ChannelPool, addresses: readonly string[]) {
    if (addresses.length === 0) throw new Error('a node needs the address of a region server')
    this.#pool = pool
    this.#addresses = addresses
  }

  /** A new object that asks in the order of `serversFor`. */
  spreadFor(node: string): RegionApi {
    return new RegionApi(this.#pool, serversFor(node, this.#addresses))
  }

  /** The server that is asked first. */
  get home(): string {
    return this.#addresses[0] ?? ''
  }

  get address(): string {
    return this.#addresses[this.#at % this.#addresses.length] ?? ''
  }

  get servers(): number {
    return this.#addresses.length
  }

  get client(): NodeServiceClient {
    return clientOf(NodeServiceDefinition, this.#pool.channel(this.address))
  }

  next(): void {
    this.#at += 1
  }

  /** Goes on with this server, which another loop has just heard from. */
  use(address: string): void {
    this.#at = Math.max(0, this.#addresses.indexOf(address))
  }

  /** Asks each server once, beginning with the last one that worked. Throws the error of the last server. */
  async ask<T>(call: (client: NodeServiceClient) => Promise<T>): Promise<T> {
    for (let tried = 1; ; tried++) {
      try {
        return await call(this.client)
      } catch (error) {
        if (!asksElsewhere(error) || tried >= this.#addresses.length) {
          if (asksElsewhere(error)) this.next()
          throw error
        }
        this.next()
      }
    }
  }

  /**
   * Like `ask`, but a call stays open while the next servers are asked, and the first answer counts. A slow server is usually
   * still quicker than one that needs a handshake. While a call is open, the servers are asked again, for `renewalCallMs`.
   */
  async askOverlapping<T>(
    clock: Clock,
    signal: AbortSignal,
    call: (client: NodeServiceClient, signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { askNextMs, renewalCallMs, retryDelayMsMin } = MEMBERSHIP_LIMITS
    const untilMs = clock.nowMs() + renewalCallMs
    using over = new LinkedAbort(signal)
    const answered = Promise.withResolvers<{ address: string; answer: Promise<T> }>()
    const failures: unknown[] = []
    const sleep = (ms: number): Promise<void> => clock.sleep(ms, over.signal)
    try {
      for (let tried = 1; ; tried++) {
        const { address } = this
        const answer = call(this.client, over.signal)
        const settled = answer.then(
          () => answered.resolve({ address, answer }),
          (error: unknown) =>
            asksElsewhere(error) ? void failures.push(error) : answered.resolve({ address, answer }),
        )
        // A server that has refused may soon have a controller again, so get back to it in time.
        let first = await Promise.race([answered.promise, settled, sleep(askNextMs / (failures.length > 0 ? 2 : 1))])
        if (first === undefined) {
          signal.throwIfAborted()
          // Otherwise `use` has named a server that works.
          if (this.address === address) this.next()
          if (tried % this.servers !== 0) continue
          if (failures.length === tried || clock.nowMs() >= untilMs)
            throw failures.at(-1) ?? new MeridianError('OUTCOME_UNKNOWN', 'no server of the region has answered')
          first = await Promise.race([answered.promise, sleep(retryDelayMsMin)])
          if (first === undefined) continue
        }
        if (tried > 1) this.use(first.address)
        return await first.answer
      }
    } finally {
      over.abort(ANSWERED)
    }
  }

  get isConnected(): boolean {
    return this.#addresses.some((address) => this.#pool.channel(address).isConnected?.() === true)
  }

  /** Keeps all loops of the node from connecting to any server but `except` for this time, ms. */
  holdOff(ms: number, except?: string): void {
    for (const address of this.#addresses) this.#pool.channel(address).holdOff?.(address === except ? 0 : ms)
  }

  /**
   * Resolves once a server answers `probe`, and goes on with that server. Only one server is dialled at a time, and each round
   * begins with `pause`. Otherwise each node would make a handshake with each server in the second in which a partition heals.
   */
  async reconnect(pause: () => Promise<void>, probe: (client: NodeServiceClient) => Promise<unknown>): Promise<void> {
    try {
      for (;;) {
        this.holdOff(Infinity)
        await pause()
        for (const address of this.#addresses) {
          this.use(address)
          this.holdOff(Infinity, address)
          const isAnswered = await probe(this.client).then(
            () => true,
            (error: unknown) => !asksElsewhere(error),
          )
          if (isAnswered) return this.holdOff(MEMBERSHIP_LIMITS.reconnectCallMs, address)
        }
      }
    } catch (error) {
      this.holdOff(0)
      throw error
    }
  }

  sparePings(): void {
    for (const address of this.#addresses) this.#pool.channel(address).sparePings?.()
  }

  /** Otherwise all nodes would connect to a server in the second in which it starts, although none needs it yet. */
  stopRedialling(): void {
    for (const address of this.#addresses) this.#pool.channel(address).stopRedialling?.()
  }
}

/** The order in which a node prefers its servers. Each server is first for an equal share of the nodes, also if one is left out. */
export function serversFor(node: string, servers: readonly string[]): string[] {
  const rank = (server: string): string => hash('sha256', `${node} ${server}`)
  return servers.toSorted((a, b) => (rank(a) < rank(b) ? -1 : 1))
}

/**
 * The revision of assignments that the controller waits for, if it refused a renewal for that reason, and the lease that it grants. Older
 * servers do not tell the lease; their refusal counts as any other.
 */
export function awaitedBy(error: unknown): { readonly revision: bigint; readonly leaseMs: number } | undefined {
  const { behind = '', leaseMs = '' } = isMeridianError(error, 'UNAVAILABLE') ? error.details : {}
  const isTold = [behind, leaseMs].every((text) => /^[0-9]+$/.test(text))
  return isTold ? { revision: BigInt(behind), leaseMs: Number(leaseMs) } : undefined
}

function asksElsewhere(error: unknown): boolean {
  if (awaitedBy(error) !== undefined) return false
  return (
    isMeridianError(error, 'UNAVAILABLE') ||
    isMeridianError(error, 'NOT_CONTROLLER') ||
    isMeridianError(error, 'OUTCOME_UNKNOWN') ||
    isMeridianError(error, 'LEADERSHIP_LOST') ||
    isMeridianError(error, 'INTERNAL')
  )
}
