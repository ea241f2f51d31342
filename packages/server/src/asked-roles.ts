import { RegionCalls } from '@meridian/client'
import { authorizeBy, toAccess } from '@meridian/global'
import type { AccessRecord } from '@meridian/global'
import { LoopScope } from '@meridian/loop'
import type { Clock, Logger, TlsIdentity } from '@meridian/loop'
import { AccessServiceDefinition } from '@meridian/protocol'
import { ChannelPool } from '@meridian/rpc'
import type { Authorize, Dialling } from '@meridian/rpc'
import { isMeridianError, MeridianError } from '@meridian/topology'

/** How soon this process goes by a change of the roles, ms. */
const ASK_EVERY_MS = 10_000
const ASK_AGAIN_MS = 500
const ANSWER_MS_MAX = 5_000

export interface AskedRolesOptions {
  readonly regionServers: readonly string[] | (() => readonly string[])
  readonly dial: Dialling & { readonly tls: TlsIdentity }
  readonly clock: Clock
  readonly log: Logger
}

/** The roles as a data node or router knows them. It asks its region, and goes by the last answer while the region does not answer. */
export class AskedRoles implements AsyncDisposable {
  readonly authorize: Authorize
  readonly #pool: ChannelPool
  readonly #loops: LoopScope
  #known: AccessRecord | undefined
  #refusal = ''

  constructor({ regionServers, dial, clock, log }: AskedRolesOptions) {
    this.#pool = new ChannelPool(dial)
    this.#loops = new LoopScope(log)
    const servers = typeof regionServers === 'function' ? regionServers : () => regionServers
    const region = new RegionCalls(this.#pool, servers, servers)
    const known = (): AccessRecord => {
      if (this.#known !== undefined) return this.#known
      throw new MeridianError('UNAVAILABLE', `this process waits for the roles from its region${this.#refusal}`)
    }
    this.authorize = authorizeBy(known)
    this.#loops.start('roles', async (signal) => {
      for (;;) {
        try {
          this.#known = toAccess(
            await region.of(AccessServiceDefinition, { signal, timeoutMs: ANSWER_MS_MAX }).getAccess({}),
          )
        } catch (error) {
          signal.throwIfAborted()
          if (isMeridianError(error, 'FORBIDDEN')) {
            // Its own role was taken, so it would never learn that those of others are.
            this.#known = undefined
            this.#refusal = `: ${error.message}`
          }
          log.debug({ err: error }, 'no answer about the roles')
        }
        await clock.sleep(this.#known === undefined ? ASK_AGAIN_MS : ASK_EVERY_MS, signal)
      }
    })
  }

  /** False while every caller is refused, because the region has not told the roles. */
  get areKnown(): boolean {
    return this.#known !== undefined
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#loops[Symbol.asyncDispose]()
    await this.#pool[Symbol.asyncDispose]()
  }
}
