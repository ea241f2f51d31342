import { factsOf } from '@meridian/topology'
import type { NodeId, RangeId, Revision } from '@meridian/topology'
import type { ControllerState } from '../controller/controller-core.ts'
import type { RegionView } from '../region-view.ts'

/** How far a node that is up has applied its assignments. */
export interface NodeReport {
  readonly nodeId: NodeId
  /** The last revision of E that takes something from this node, or gives it something of the range asked for. */
  readonly due: Revision
  /** What its present life has reported to this controller. Undefined: nothing yet. */
  readonly applied: Revision | undefined
  /** Time since its last renewal, ms. */
  readonly silentMs: number
}

/** @param removed see `RenewalBatcher.requiredRevision` */
export function nodeReports(
  view: Pick<RegionView, 'nodeRecords' | 'pages' | 'silentMs'>,
  reported: ControllerState['applied'],
  removed: (node: NodeId) => Revision,
  range: RangeId | undefined,
): NodeReport[] {
  const stored = range === undefined ? undefined : view.pages.get(range)
  return view.nodeRecords().flatMap(({ nodeId, nodeEpoch, status }) => {
    // A life that is over leads nothing, whatever it knows.
    if (status !== 'up') return []
    const holds = stored !== undefined && factsOf(stored.page).held.has(nodeId)
    const due = removed(nodeId)
    const report = reported.get(nodeId)
    return {
      nodeId,
      due: holds && stored.modRevision > due ? stored.modRevision : due,
      // A new life begins with an empty list of shards. What an earlier one had applied says nothing about it.
      applied: report?.nodeEpoch === nodeEpoch ? report.revision : undefined,
      silentMs: view.silentMs(nodeId),
    }
  })
}
