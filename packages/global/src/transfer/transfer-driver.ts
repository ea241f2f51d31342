import { aborted, LoopScope } from '@meridian/loop'
import type { Leadership } from '@meridian/store'
import type { RegionId } from '@meridian/topology'
import { hasEnded } from '../journal/journal.ts'
import type { TransferEntry } from '../journal/journal.ts'
import type { TransferDriverOptions } from './transfer-ports.ts'
import { TransferRounds } from './transfer-rounds.ts'
import type { Mandate } from './transfer-rounds.ts'

export type { TransferDriverOptions, TransferPorts } from './transfer-ports.ts'

/**
 * Continues all transfers of the journal while this server is elected. It keeps nothing that it cannot learn again from
 * the journal and the nodes. So another server can continue at any step. Each step compares the journal, the range and
 * the election.
 */
export class TransferDriver {
  readonly #options: TransferDriverOptions
  #isElected = false

  constructor(options: TransferDriverOptions) {
    this.#options = options
  }

  /** Runs until `signal` aborts. */
  async run(leadership: Leadership, signal: AbortSignal): Promise<void> {
    this.#isElected = true
    try {
      await this.#drive({ leadership, covers: (entry) => !hasEnded(entry) }, () => void leadership.resign(), signal)
    } finally {
      this.#isElected = false
    }
  }

  /**
   * Commits the frozen transfers out of `region` and into it, until `signal` aborts. It is for one server of that region. The elected
   * server may be far away, and writes wait for each of its questions. It asks the nodes from `follow` on, so its
   * connections are open when writes begin to wait.
   */
  async commitFrom(region: RegionId, signal: AbortSignal): Promise<void> {
    const covers = ({ source, target, phase }: TransferEntry): boolean =>
      (source === region || target === region) && (phase === 'follow' || phase === 'freeze') && !this.#isElected
    // After a bug, the transfers are left to the elected server. The other duties of this one must go on.
    const failed = new AbortController()
    await this.#drive({ leadership: undefined, covers }, () => failed.abort(), AbortSignal.any([signal, failed.signal]))
    await aborted(signal)
  }

  async #drive(mandate: Mandate, onFailure: () => void, signal: AbortSignal): Promise<void> {
    await using scope = new LoopScope(this.#options.log, onFailure)
    scope.start('transfers', () => new TransferRounds(this.#options, mandate, scope).run())
    await aborted(signal)
  }
}
