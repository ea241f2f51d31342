import type { NodeId, RangeId, ShardId } from '@meridian/topology'

/** Something that was decided about a shard, a range or a node, and why. */
export interface Decision {
  readonly wallMs: number
  readonly what: string
  readonly why: string
}

export type Subject = { readonly shard: ShardId } | { readonly range: RangeId } | { readonly node: NodeId }

export interface About {
  readonly rangeId?: RangeId
  readonly shardId?: ShardId
  readonly nodes: readonly NodeId[]
}

const ENTRIES_MAX = 4096

/** The last decisions of one controller, for people. Kept in memory only, and nothing depends on it. */
export class Journal {
  readonly #entries: (Decision & { readonly about: About })[] = []
  readonly #wallMs: () => number

  constructor(wallMs: () => number) {
    this.#wallMs = wallMs
  }

  note(about: About, what: string, why: string): void {
    this.#entries.push({ about, wallMs: this.#wallMs(), what, why })
    if (this.#entries.length > 2 * ENTRIES_MAX) this.#entries.splice(0, ENTRIES_MAX)
  }

  /** Those about this subject, oldest first. */
  of(asked: Subject): Decision[] {
    return this.#entries
      .filter(({ about }) => {
        if ('range' in asked) return about.rangeId === asked.range
        return 'shard' in asked ? about.shardId === asked.shard : about.nodes.includes(asked.node)
      })
      .map(({ wallMs, what, why }) => ({ wallMs, what, why }))
  }
}
