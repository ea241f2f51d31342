import { currentTrace, tracedFrom } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { causeOf } from '@meridian/store'
import type { Guard, Leadership, Operation, StampedWriter } from '@meridian/store'
import { encodePage, pageKey, rangeKey } from '@meridian/topology'
import type { PagePurpose, PageTxn } from '../pages/page-world.ts'
import type { RegionView } from '../region-view.ts'

export interface TermWriterOptions {
  readonly writer: StampedWriter
  readonly leadership: Leadership
  readonly view: RegionView
  readonly clock: Clock
  readonly log: Logger
}

/** For the audit log, by the purpose of the transaction. */
const REASONS: Readonly<Record<PagePurpose, string>> = {
  own: 'the range came here, or it was split, merged, frozen or thawed',
  lead: 'shards change their leaders',
  follow: 'copy of a range that another region owns',
  tidy: 'leaders leave a drained node, or a page is no longer needed',
}

/** Commits the transactions of one leadership to E. Each carries the election guard (R1) and a stamp (R8). */
export class TermWriter {
  readonly #options: TermWriterOptions

  constructor(options: TermWriterOptions) {
    this.#options = options
  }

  /**
   * Resolves once this server has applied the commit, so that the next decision is based on it. Resolves with false if
   * a guard refused the transaction; then this server has applied the change that caused the refusal, if it could.
   */
  async commit(
    guards: readonly Guard[],
    operations: readonly Operation[],
    signal: AbortSignal,
    why?: string,
  ): Promise<boolean> {
    const { writer, leadership, view, log } = this.#options
    const outcome = await writer.commit({ guards, operations, why }, leadership, signal)
    if (!outcome.committed) {
      log.debug({ revision: outcome.revision, guards: guards.map(({ key }) => key) }, 'commit refused')
      // The decision was based on an old state. Wait until this server has applied the change that refused it.
      await view.waitFor(outcome.revision, signal).catch(() => {})
      return false
    }
    await view.waitFor(outcome.revision, signal)
    return true
  }

  async writePages(
    txn: PageTxn,
    signal: AbortSignal,
    also: { readonly guards: readonly Guard[]; readonly operations: readonly Operation[] } = {
      guards: [],
      operations: [],
    },
  ): Promise<boolean> {
    const guards = [...txn.expects].map(([id, equals]): Guard => ({ kind: 'mod-revision', key: pageKey(id), equals }))
    const operations: Operation[] = [
      ...txn.puts.map((page): Operation => ({ kind: 'put', key: pageKey(page.rangeId), value: encodePage(page) })),
      ...txn.deletes.map((id): Operation => ({ kind: 'delete', key: pageKey(id) })),
    ]
    // The controller writes most pages because of an earlier change of the range or the page.
    const changed = txn.puts.flatMap(({ rangeId, keyspace, start }) => [pageKey(rangeId), rangeKey(keyspace, start)])
    const trace = currentTrace() ?? causeOf(changed, this.#options.clock.nowMs())
    const committed = await tracedFrom(trace, 'write pages', { purpose: txn.purpose, shards: txn.shards }, () =>
      this.commit(
        [...guards, ...also.guards],
        [...operations, ...also.operations],
        signal,
        txn.why ?? REASONS[txn.purpose],
      ),
    )
    if (committed) {
      this.#options.log.info(
        { pages: txn.puts.map(({ rangeId }) => rangeId), deleted: txn.deletes, shards: txn.shards },
        'pages written',
      )
    }
    return committed
  }
}
