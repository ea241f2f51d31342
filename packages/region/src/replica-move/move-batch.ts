import type { Logger } from '@meridian/loop'
import { getOrInsert, MeridianError } from '@meridian/topology'
import type { Page, Revision, ShardId } from '@meridian/topology'
import type { TermWriter } from '../controller/term-writer.ts'
import type { StoredPage } from '../region-view.ts'
import { encodeMove, moveKey, moveReason } from './move-record.ts'
import type { ReplicaMove } from './move-record.ts'

export interface MoveBatchOptions {
  readonly writer: TermWriter
  readonly wallMs: () => number
  readonly log: Logger
}

/** Failovers wait while a batch is committed, one transaction after the other. */
const PAGES_MAX = 16
/** Each step is a guard and an operation. With those of the page, they stay below 128, etcd's limit. */
const STEPS_PER_PAGE_MAX = 100

interface Step {
  readonly move: ReplicaMove
  /** Of the record before. 0: there is none. */
  readonly modRevision: Revision
}

/**
 * Steps of replica moves, at most one of each shard. Those of one page share a transaction, because each version of a page goes to
 * every router.
 */
export class MoveBatch {
  readonly #options: MoveBatchOptions
  readonly #pages = new Map<StoredPage, Page>()
  readonly #steps = new Map<StoredPage | undefined, Step[]>()

  constructor(options: MoveBatchOptions) {
    this.#options = options
  }

  has(shard: ShardId): boolean {
    return this.#steps.values().some((steps) => steps.some(({ move }) => move.shardId === shard))
  }

  get isEmpty(): boolean {
    return this.#steps.size === 0
  }

  /** Whether one more step of this page fits. */
  hasRoom(stored: StoredPage | undefined): boolean {
    const steps = this.#steps.get(stored)
    return steps === undefined ? this.#steps.size < PAGES_MAX : steps.length < STEPS_PER_PAGE_MAX
  }

  /** The page after the steps so far. */
  pageOf(stored: StoredPage): Page {
    return this.#pages.get(stored) ?? stored.page
  }

  /** @param page made from `pageOf(stored)`. Undefined: only the record changes. @returns the record as it will be stored */
  add(modRevision: Revision, next: ReplicaMove, stored: StoredPage | undefined, page: Page | undefined): ReplicaMove {
    const move = { ...next, updatedWallMs: this.#options.wallMs() }
    if (stored !== undefined && page !== undefined && page !== stored.page) this.#pages.set(stored, page)
    getOrInsert(this.#steps, stored, () => []).push({ move, modRevision })
    return move
  }

  /** @throws MeridianError RANGE_BUSY if a page or a record has changed. Steps of other pages may be committed then */
  async commit(signal: AbortSignal): Promise<void> {
    const { writer, log } = this.#options
    for (const [stored, steps] of this.#steps) {
      const guards = steps.map(({ move, modRevision }) => ({
        kind: 'mod-revision' as const,
        key: moveKey(move.operation),
        equals: modRevision,
      }))
      const operations = steps.map(({ move }) => ({
        kind: 'put' as const,
        key: moveKey(move.operation),
        value: encodeMove(move),
      }))
      const page = stored && this.#pages.get(stored)
      const why = [...new Set(steps.map(({ move }) => moveReason(move)))].join('; ')
      const committed =
        stored === undefined || page === undefined
          ? await writer.commit(guards, operations, signal, why)
          : await writer.writePages(
              {
                purpose: 'tidy',
                why,
                expects: new Map([[page.rangeId, stored.modRevision]]),
                puts: [page],
                deletes: [],
                shards: steps.length,
              },
              signal,
              { guards, operations },
            )
      if (!committed) throw new MeridianError('RANGE_BUSY', `Shard ${steps[0]?.move.shardId} changed just now.`)
      for (const { operation, shardId, from, to, phase, note } of steps.map(({ move }) => move))
        log.info({ operation, shard: shardId, from, to, phase, note }, 'replica move')
    }
  }
}
