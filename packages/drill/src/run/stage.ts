import type { CommandContext } from '@meridian/cli'
import type { Recorder } from '@meridian/history'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import type { DeploymentFault, LabFault, Promotion, StartFault } from '../faults/fault.ts'
import type { Drill } from '../file/drill-file.ts'
import type { Workload } from '../workload/workload.ts'
import type { Cluster } from './cluster.ts'
import type { Observer } from './observer.ts'
import type { OpenFaults } from './open-faults.ts'
import type { Pulse } from './pulse.ts'

/** What the steps of a running drill work with. */
export interface Stage {
  readonly id: KeyspaceName
  readonly drill: Drill
  readonly context: CommandContext
  readonly cluster: Cluster
  readonly recorder: Recorder
  readonly workload: Workload
  readonly observer: Observer
  readonly pulse: Pulse
  readonly faults: OpenFaults
  /** The steps that still run in the background, with their texts. They never reject. */
  readonly background: Map<Promise<void>, string>
  readonly regions: { readonly $region: RegionId; readonly $heir: RegionId; readonly $third: RegionId | undefined }
  /** Undefined on a deployment. */
  readonly inLab: StartFault<LabFault | Promotion> | undefined
  readonly fromInside: StartFault<DeploymentFault>
  /** Who led when the latest fault began. */
  readonly before: { leader?: string | undefined; globalLeader?: string | undefined }
}
