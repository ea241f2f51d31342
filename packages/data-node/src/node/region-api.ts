import { NodeServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool, ClientOf } from '@meridian/rpc'
import { isMeridianError } from '@meridian/topology'

export type NodeServiceClient = ClientOf<typeof NodeServiceDefinition>

/**
 * The region's servers, for one loop of the node. It stays with one server while that server answers. If the server is
 * down or is not responsible, it tries the next. Each loop has its own object: renewals need the controller, and any
 * server answers the other calls.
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
}

/** The revision of assignments that the controller waits for, if it refused a renewal for that reason. */
export function awaitedRevision(error: unknown): bigint | undefined {
  const behind = isMeridianError(error, 'UNAVAILABLE') ? error.details['behind'] : undefined
  return typeof behind === 'string' && /^[0-9]+$/.test(behind) ? BigInt(behind) : undefined
}

function asksElsewhere(error: unknown): boolean {
  if (awaitedRevision(error) !== undefined) return false
  return (
    isMeridianError(error, 'UNAVAILABLE') ||
    isMeridianError(error, 'NOT_CONTROLLER') ||
    isMeridianError(error, 'OUTCOME_UNKNOWN') ||
    isMeridianError(error, 'LEADERSHIP_LOST') ||
    isMeridianError(error, 'INTERNAL')
  )
}
