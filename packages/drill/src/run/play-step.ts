import { counted, keyspaceName, MeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { LabFault, Processes, StartedFault } from '../faults/fault.ts'
import { startHook } from '../faults/hook.ts'
import { fillSlots } from '../faults/lab-database.ts'
import type { Step } from '../file/drill-file.ts'
import { isOperation, isWhole, needsPostgres, stepText } from '../file/step-kinds.ts'
import type { OperationStep } from '../file/step-kinds.ts'
import { untilDone } from '../wait-until.ts'
import { until } from './conditions.ts'
import { changeBounds, moveRegion } from './moves.ts'
import { playOperation } from './operations.ts'
import { regionOf, roleOf } from './roles.ts'
import type { Stage } from './stage.ts'

type StepOf<Name extends Step['name']> = Extract<Step, { name: Name }>
type FaultStep = Exclude<Step, OperationStep | StepOf<'wait' | 'until' | 'heal' | 'return' | 'split' | 'merge'>>

/** In a lab, a region is lost by killing it. */
export function stepFor(step: Step, isLab: boolean): Step {
  return step.name === 'lose' ? { name: isLab ? 'kill' : 'silence', with: step.with } : step
}

/** Resolves when the step is done, or its fault is in force. */
export async function playStep(stage: Stage, step: Step, signal: AbortSignal): Promise<void> {
  const { faults, observer, before, regions } = stage
  if (isOperation(step)) return playOperation(stage, step, signal)
  switch (step.name) {
    case 'wait':
      return stage.context.clock.sleep(step.with, signal)
    case 'until':
      return until(stage, step.with, signal)
    case 'heal':
      return faults.end()
    case 'return': {
      const region = regionOf(stage, step.with)
      await faults.end((each) => each.fault === 'evacuate' && each.region === region)
      if (observer.last('region', region) === 'barred') await returnBarred(stage, region, signal)
      else await moveRegion(stage, 'return', region, signal)
      return
    }
    case 'split':
    case 'merge':
      return changeBounds(stage, step.name, signal)
    default: {
      const region = regionOf(stage, step.with.region)
      const says = stepText(step, (text) => roleOf(stage, text))
      const forMs = 'for' in step.with ? step.with.for : undefined
      before.leader = observer.last('leader', regions.$region)
      before.globalLeader = observer.last('global-leader')
      const begin = await faultOf(stage, step, region, signal)
      if (!needsPostgres(step)) stage.cluster.avoid(region)
      return faults.start({ fault: step.name, says, region, whole: isWhole(step), forMs }, begin)
    }
  }
}

/** After a failover by hand, the cluster cannot heal before the return. So the return may meet a start, or another operation. */
async function returnBarred(stage: Stage, region: RegionId, signal: AbortSignal): Promise<void> {
  const { clock, terminal } = stage.context
  await until({ ...stage, regions: { ...stage.regions, $region: region } }, 'standby-again', signal)
  await untilDone({ clock, signal, printer: terminal }, `the return of ${region}`, () =>
    moveRegion(stage, 'return', region, signal),
  )
}

/** Finds the targets first, so that the time of the fault is that of its start. */
async function faultOf(
  stage: Stage,
  step: FaultStep,
  region: RegionId,
  signal: AbortSignal,
): Promise<() => Promise<StartedFault>> {
  if (step.name === 'evacuate') return () => evacuate(stage, region, signal)
  const forMs = step.with.for
  const inLab = (fault: LabFault) => (): Promise<StartedFault> => {
    if (stage.inLab === undefined) throw new Error(`assertion: ${fault.kind} without a lab`)
    return stage.inLab(fault, forMs, signal)
  }
  const from = 'from' in step.with && step.with.from !== undefined ? regionOf(stage, step.with.from) : undefined
  switch (step.name) {
    case 'lose':
    case 'silence':
      return () => stage.fromInside({ kind: 'silence', region }, forMs, signal)
    case 'isolate':
      return () => stage.fromInside({ kind: 'isolate', region, id: step.with.node }, forMs, signal)
    case 'crash': {
      const processes = await processesOf(stage, step, region, signal)
      return () => stage.fromInside({ kind: 'crash', ...processes }, forMs, signal)
    }
    case 'run': {
      const [command, undo] = [step.with.command, step.with.undo].map((words) =>
        words.map((word) => roleOf(stage, word)),
      )
      return () => startHook({ command: command ?? [], undo: undo ?? [], region, forMs }, signal)
    }
    case 'fill-slot':
      return () => fillSlots(stage.context, region, signal)
    case 'halt-migration': {
      // It loads PostgreSQL's parser.
      const { haltMigration } = await import('../faults/halt-migration.ts')
      const keyspace = keyspaceName(stage.workload.layout.keyspace)
      return () => haltMigration(stage.context, stage.cluster, { keyspace, region }, signal)
    }
    case 'kill':
    case 'stop':
    case 'pause':
    case 'fill-disk':
      return inLab({ kind: step.name, ...(await processesOf(stage, step, region, signal)) })
    case 'jump-clock': {
      const byMs = step.with.backwards ? -step.with.by : step.with.by
      return inLab({ kind: 'jump-clock', byMs, ...(await processesOf(stage, step, region, signal)) })
    }
    case 'cut':
      return inLab({ kind: 'cut', region, from, direction: step.with.direction })
    case 'flap':
      return inLab({ kind: 'flap', region, from, everyMs: step.with.every })
    case 'delay':
      return inLab({ kind: 'delay', region, from, byMs: step.with.by })
  }
}

async function evacuate(stage: Stage, region: RegionId, signal: AbortSignal): Promise<StartedFault> {
  const moved = await moveRegion(stage, 'evacuate', region, signal)
  const end = async (ending: AbortSignal): Promise<void> => void (await moveRegion(stage, 'return', region, ending))
  return { hit: [counted(moved, 'range')], note: '', end }
}

async function processesOf(
  stage: Stage,
  step: StepOf<'crash' | 'kill' | 'stop' | 'pause' | 'fill-disk' | 'jump-clock'>,
  region: RegionId,
  signal: AbortSignal,
): Promise<Processes> {
  const { zone, node }: { process?: unknown; zone?: string | undefined; node?: string | undefined } = step.with
  const process = step.with.process === 'agent' ? 'node' : step.with.process
  if (process !== 'leader' && process !== 'controller' && zone !== '$leader') return { region, process, zone, id: node }
  const { nodes, controller } = await stage.cluster.at(region).control.status(undefined, { timeoutMs: 10_000, signal })
  if (process === 'controller') {
    if (controller === '') throw new MeridianError('UNAVAILABLE', `${region} has no controller`)
    return { region, process: 'server', id: controller }
  }
  const { observer, cluster } = stage
  const range = [region, ...cluster.regions].find((first) => observer.last('owner', first) === region)
  const leader = nodes.find(({ nodeId }) => nodeId === observer.last('leader', range))
  if (leader === undefined) throw new MeridianError('UNAVAILABLE', `no node of ${region} leads a range of the drill`)
  return process === 'leader' ? { region, process: 'node', id: leader.nodeId } : { region, process, zone: leader.zone }
}
