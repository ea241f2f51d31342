import { formatMs } from '@meridian/topology'
import type { Drill, Step, StepName } from './drill-file.ts'

const POSTGRES_FAULTS: readonly StepName[] = ['fill-slot', 'halt-migration']
/** Each pauses the writes of many ranges, by design. */
export const POSTGRES_OPERATIONS = ['promote', 'move-home', 'migrate', 'change-password', 'restore-point'] as const
const OF_POSTGRES: readonly StepName[] = [...POSTGRES_FAULTS, ...POSTGRES_OPERATIONS]
const LAB_FAULTS: readonly StepName[] = [
  ...POSTGRES_FAULTS,
  'kill',
  'stop',
  'pause',
  'fill-disk',
  'jump-clock',
  'cut',
  'flap',
  'delay',
]
const FAULTS: readonly StepName[] = [...LAB_FAULTS, 'lose', 'silence', 'isolate', 'crash', 'evacuate', 'run']

/** A step that ends by itself, and that the cluster may refuse. */
export type OperationStep = Extract<Step, { name: 'transfer' | 'fail-over' | (typeof POSTGRES_OPERATIONS)[number] }>

export const isOperation = (step: Step): step is OperationStep => typeof step.with === 'object' && 'repeat' in step.with

export const isFault = (name: StepName): boolean => FAULTS.includes(name)

export const needsLab = ({ name }: Step): boolean => LAB_FAULTS.includes(name) || OF_POSTGRES.includes(name)

export const needsPostgres = ({ name }: Step): boolean => OF_POSTGRES.includes(name)

/** Whether a step is about all processes or all links of its region. */
export function isWhole(step: Step): boolean {
  if (step.name === 'run') return step.with.cutsOff
  if (typeof step.with !== 'object' || !isFault(step.name)) return false
  if (['evacuate', 'delay', 'jump-clock', ...OF_POSTGRES].includes(step.name)) return false
  return !['process', 'zone', 'node', 'from'].some((part) => part in step.with)
}

/** Whether standbys may take over while they lag, on a deployment. */
export const mayLoseWrites = (step: Step): boolean =>
  step.name === 'run' ||
  (step.name === 'fail-over' && step.with.poweredOff) ||
  ((step.name === 'isolate' || step.name === 'crash') && isWhole(step))

export const failsOverByHand = ({ steps }: Pick<Drill, 'steps'>): boolean =>
  steps.some(({ name }) => name === 'fail-over')

/** Whether the drill waits for a takeover that none of its steps orders. */
export const awaitsAutomaticTakeover = (drill: Pick<Drill, 'steps'>): boolean =>
  !failsOverByHand(drill) && drill.steps.some((step) => step.name === 'until' && step.with === 'taken-over')

/**
 * A step on one line, such as `kill nats of eu-west`.
 *
 * @param named gives the region for a role
 */
export function stepText(step: Step, named: (region: string) => string = (region) => region): string {
  switch (step.name) {
    case 'wait':
      return `wait ${formatMs(step.with)}`
    case 'until':
    case 'heal':
      return `${step.name} ${step.with}`
    case 'return':
      return `return ${named(step.with)}`
    case 'split':
    case 'merge':
      return `${step.name} the range of ${named('$region')}`
    case 'transfer':
      return `transfer the range of ${named('$region')} to ${named(step.with.to)}, until ${step.with.until}`
    case 'promote': {
      const { region, lose } = step.with
      return `promote a standby in ${named(region)}${lose === undefined ? '' : `, and lose ${formatMs(lose)}`}`
    }
    case 'fail-over':
      return `fail ${named(step.with.region)} over by hand${step.with.poweredOff ? ', as powered off' : ''}`
    case 'move-home':
      return step.with.to === undefined ? 'move the home' : `move the home to ${named(step.with.to)}`
    case 'migrate':
      return 'run a migration'
    case 'change-password':
      return 'change a password'
    case 'restore-point':
      return 'create a restore point'
    case 'run':
      return `run ${step.with.command.map(named).join(' ')}`
    case 'cut':
    case 'flap':
    case 'delay': {
      const { region, from } = step.with
      const link = `${step.name} ${named(region)} from ${from === undefined ? 'all others' : named(from)}`
      if (step.name === 'flap') return `${link} every ${formatMs(step.with.every)}`
      if (step.name === 'delay') return `${link} by ${formatMs(step.with.by)}`
      return step.with.direction === 'both' ? link : `${link}, ${step.with.direction}bound only`
    }
    case 'lose':
    case 'silence':
    case 'evacuate':
      return `${step.name} ${named(step.with.region)}`
    case 'fill-slot':
    case 'halt-migration':
      return `${step.name} in ${named(step.with.region)}`
    case 'isolate':
    case 'crash':
    case 'kill':
    case 'stop':
    case 'pause':
    case 'fill-disk':
    case 'jump-clock': {
      const { process, zone, node }: Partial<Record<'process' | 'zone' | 'node', string | undefined>> = step.with
      const parts = [process, node, zone === undefined ? undefined : `zone ${zone}`, named(step.with.region)]
      const text = `${step.name} ${parts.filter((part) => part !== undefined).join(' of ')}`
      return step.name === 'jump-clock' ? `${text} by ${step.with.backwards ? '-' : ''}${formatMs(step.with.by)}` : text
    }
  }
}
