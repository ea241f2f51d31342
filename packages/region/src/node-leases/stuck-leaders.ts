// Keeps a node that renews, but applies no assignments, from holding shards for ever. Its shards take no writes once their tokens
// have changed, and because it is not silent, nobody would replace it.
//
// Example: a leader last applies its assignments at 0 s, and its range is frozen and thawed at 5 s. From 15 s on it gets no lease,
// which makes it ask another server. From 30 s on its renewals do not count, so it is declared dead like a silent node.
import { factsOf } from '@meridian/topology'
import type { NodeEpoch, NodeId, Revision } from '@meridian/topology'
import type { RegionView } from '../region-view.ts'

/** Time between two looks at a node whose applied revision stands still, ms. */
const STUCK_LOOK_MS = 15_000

interface Report {
  readonly nodeId: NodeId
  readonly nodeEpoch: NodeEpoch
  readonly appliedRevision: Revision
}

interface Progress {
  readonly report: Report
  lookedMs: number
  /** The newest change of its shards that the node lacked at the last look. */
  missed?: Revision | undefined
  isStuck: boolean
}

/** How far each node has applied its assignments, and for how long, in the memory of one controller (R33). */
export class StuckLeaders {
  readonly #view: Pick<RegionView, 'pages' | 'pagesOf'>
  readonly #nodes = new Map<NodeId, Progress>()

  constructor(view: Pick<RegionView, 'pages' | 'pagesOf'>) {
    this.#view = view
  }

  /** Call it with each renewal. @returns whether the renewal must not count, because the node has missed a change at two looks */
  note(report: Report, nowMs: number): boolean {
    const { nodeId, nodeEpoch, appliedRevision } = report
    const known = this.#nodes.get(nodeId)
    // When a large region starts, the first assignments can take minutes. But a node that was stuck may be so in its next life too.
    if (appliedRevision === 0n && known?.isStuck !== true) return false
    if (known?.report.nodeEpoch !== nodeEpoch || known.report.appliedRevision < appliedRevision) {
      this.#nodes.set(nodeId, { report, lookedMs: nowMs, isStuck: appliedRevision === 0n })
      return false
    }
    if (nowMs - known.lookedMs < STUCK_LOOK_MS) return false
    const change = this.#lastChangeOf(nodeId)
    const missed = change > appliedRevision ? change : undefined
    if (missed !== undefined && known.missed !== undefined) return (known.isStuck = true)
    known.lookedMs = nowMs
    known.missed = missed
    return false
  }

  /** The revision that the node must apply before it gets a lease again; 0 if there is none. */
  missedBy(node: NodeId): Revision {
    return this.#nodes.get(node)?.missed ?? (0n as Revision)
  }

  /** Only of shards that another node could lead. To end the life of a PostgreSQL agent would help nobody. */
  #lastChangeOf(node: NodeId): Revision {
    return this.#view.pagesOf(node).reduce((last, page) => {
      const { leaders, replicaCounts } = factsOf(page)
      const counts = leaders.some(({ nodeId }) => nodeId === node) && Math.max(...replicaCounts) > 1
      const changed = this.#view.pages.get(page.rangeId)?.modRevision ?? last
      return counts && changed > last ? changed : last
    }, 0n as Revision)
  }
}
