import type { Clock } from '@meridian/loop'
import { isMeridianError, messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import type { Peer } from '../stored/peers.ts'
import { isLockFailure, LOCK_TIMEOUT } from '../stored/table-locks.ts'
import type { Session } from '../streams/session.ts'
import { askPeer } from './ask-peer.ts'
import { DEFINITIONS_SQL, differences } from './definitions.ts'
import type { Definitions } from './definitions.ts'

const LOOK_EVERY_MS = { calm: 30_000, troubled: 5_000 }
const ANSWER_MS_MAX = 10_000
const NAMED_MAX = 5

export interface DriftWatchOptions {
  readonly session: Pick<Session, 'forSteps'>
  readonly peers: ReadonlyMap<NodeId, Pick<Peer, 'address' | 'state'>>
  readonly clock: Clock
}

/** What two looks in a row have found counts: the databases are not read at the same moment. */
interface Found {
  readonly last: readonly string[]
  readonly confirmed: readonly string[]
}

const read = (db: Database): Promise<Definitions | undefined> =>
  transaction(db, () => value<Definitions>(db, DEFINITIONS_SQL), { lock_timeout: LOCK_TIMEOUT })

/** Notices what was changed in one database only, and lets statements behave differently there. No stream stops for that. */
export class DriftWatch {
  readonly #options: DriftWatchOptions
  readonly #found = new Map<NodeId, Found>()

  constructor(options: DriftWatchOptions) {
    this.#options = options
  }

  /** What differs, with the remedy. */
  get notes(): string[] {
    return [...this.#found].flatMap(([node, { confirmed }]) => {
      if (confirmed.length === 0 || !this.#options.peers.has(node)) return []
      const more = confirmed.length > NAMED_MAX ? `, and ${confirmed.length - NAMED_MAX} more` : ''
      return (
        `statements may behave differently in the database of ${node}, because of ${confirmed.slice(0, NAMED_MAX).join(', ')}${more}. ` +
        'Make each the same in all databases, as with: meridian schema run'
      )
    })
  }

  async run(signal: AbortSignal): Promise<void> {
    for (;;) {
      const isCalm = this.#found.values().every(({ last }) => last.length === 0)
      await this.#options.clock.sleep(LOOK_EVERY_MS[isCalm ? 'calm' : 'troubled'], signal)
      await this.look(signal)
    }
  }

  async look(signal: AbortSignal): Promise<void> {
    const { session, peers } = this.#options
    let own: Definitions | undefined
    for (const [node, peer] of peers) {
      if (typeof peer.state !== 'object') continue
      let last: string[] | undefined
      try {
        own ??= await session.forSteps.use(read)
        const theirs = await askPeer(peer.address, read, ANSWER_MS_MAX, signal)
        last = own && theirs && differences(own, theirs)
      } catch (error) {
        signal.throwIfAborted()
        if (!isLockFailure(error) && !isMeridianError(error, 'UNAVAILABLE'))
          last = [`definitions that cannot be compared (${messageOf(error)})`]
      }
      if (last === undefined) continue
      const before = new Set(this.#found.get(node)?.last)
      this.#found.set(node, { last, confirmed: last.filter((each) => before.has(each)) })
    }
  }
}
