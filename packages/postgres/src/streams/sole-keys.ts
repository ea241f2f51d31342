import type { KeyRange } from '@meridian/topology'
import { common, holds, minus, union } from '../db/key-sets.ts'
import { reachable } from './plan/step.ts'
import type { Facts, Step } from './plan/step.ts'

/** The keys of which another database may get a complete copy through these steps. */
export const publishedBy = (steps: readonly Step[]): KeyRange[] =>
  union(
    steps.flatMap((step) =>
      step.kind === 'widen-filter' ? step.added : step.kind === 'hand-over-keys' ? step.parts : [],
    ),
  )

/**
 * The keys that only this database has. Nobody can take them over, because an incomplete copy never opens, and a copy is
 * completed only by this agent. So their lease is endless, until the agent is about to publish them.
 *
 * They are found while every other database answers. After that no answer is needed, also not in the next run of the agent.
 */
export class SoleKeys {
  /** Whether the fence may have an endless lease. */
  hasHadAny = false
  #keys: readonly KeyRange[] = []
  readonly #withheld = new Set<readonly KeyRange[]>()

  has(keys: KeyRange): boolean {
    return holds(this.#keys, keys)
  }

  /** @param keys to which an earlier run has given an endless lease. Call `look` next */
  inherit(keys: readonly KeyRange[]): void {
    this.#keys = union(keys)
    this.hasHadAny ||= keys.length > 0
  }

  forget(): void {
    this.#keys = []
  }

  /** Until it is disposed, these are not among them. By then, the facts must show what was published. */
  withhold(keys: readonly KeyRange[]): Disposable {
    this.#withheld.add(keys)
    this.#keys = minus(this.#keys, keys)
    return { [Symbol.dispose]: () => void this.#withheld.delete(keys) }
  }

  look(facts: Facts): void {
    const { assignments, local } = facts
    const peers = reachable(facts)
    const isSeen = peers.length === facts.peers.size && local.standing === 'resumed'
    const found = isSeen
      ? assignments.filter((it) => it.role === 'leader' && it.learners.length === 0 && it.leased)
      : []
    if (this.#keys.length + found.length === 0) return
    const shared: (readonly KeyRange[])[] = [
      assignments.filter(({ role, learners }) => role === 'standby' || learners.length > 0),
      ...this.#withheld,
      ...local.filters.map(({ keys }) => keys),
      // A removed standby keeps its rows for a while. Those that it has given up never open, even if they are global rows.
      ...peers.flatMap(({ copies, unclaimed }) => [copies.filter(({ state }) => state !== 'void'), unclaimed]),
    ]
    const led = union(local.copies.filter(({ state }) => state === 'leading'))
    this.inherit(shared.reduce((rest, keys) => minus(rest, keys), common(union([...this.#keys, ...found]), led)))
  }
}
