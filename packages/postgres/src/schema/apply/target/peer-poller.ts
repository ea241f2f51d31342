import { LinkedAbort } from '@meridian/loop'
import type { NodeId } from '@meridian/topology'
import type { Client } from 'pg'
import { readSchemaStatus } from '../../status.ts'
import type { SchemaStatus } from '../../status.ts'
import type { SchemaContext } from './context.ts'

// Lets the agents, which manage one database each, coordinate a schema change by polling each other's databases.

const AGAIN_MS = 500

/** Polls the status of every other database in the background until it is disposed, and reconnects after errors. */
export class PeerPoller implements AsyncDisposable {
  /** The interval between two polls of one database. */
  everyMs = 50
  /** The last status of each peer. Null if the peer does not respond, and absent until its first poll has ended. */
  readonly #statuses = new Map<NodeId, SchemaStatus | null>()
  readonly #over: LinkedAbort
  readonly #loops: Promise<unknown>
  readonly #context: SchemaContext

  constructor(context: SchemaContext) {
    this.#context = context
    this.#over = new LinkedAbort(context.signal)
    this.#loops = Promise.allSettled(context.peers.map((peer) => this.#read(peer, this.#over.signal)))
  }

  /** Whether each database has answered or failed once. */
  get isKnown(): boolean {
    return this.#statuses.size === this.#context.peers.length
  }

  /** The last status of each peer that responds. */
  get statuses(): Map<NodeId, SchemaStatus> {
    return new Map([...this.#statuses].flatMap(([node, status]) => (status === null ? [] : [[node, status]])))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#over.abort(new Error('the work has ended'))
    this.#over[Symbol.dispose]()
    await this.#loops
  }

  async #read(peer: NodeId, signal: AbortSignal): Promise<never> {
    const { clock, connectTo } = this.#context
    for (; ; await clock.sleep(AGAIN_MS, signal)) {
      let client: Client | undefined
      try {
        client = await connectTo(peer, signal)
        for (; ; await clock.sleep(this.everyMs, signal)) this.#statuses.set(peer, await readSchemaStatus(client))
      } catch {
        client?.connection.stream.destroy()
        this.#statuses.set(peer, null)
      }
    }
  }
}
