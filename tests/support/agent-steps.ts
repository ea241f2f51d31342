import { STEP_KINDS } from '../../packages/postgres/src/streams/steps/run-step.ts'

/** The steps that an agent logs outside of its reconciler. */
const SCHEMA_STEPS = [
  'schema expand',
  'schema contract',
  'schema freeze',
  'schema revert',
  'migration replay',
  'migration undo',
]

/** Returns the name of an agent's step. It throws for an unknown name, with which a test would count nothing, or wait in vain. */
export function knownStep(step: string): string {
  if (STEP_KINDS.includes(step) || SCHEMA_STEPS.includes(step)) return step
  throw new Error(`no step of the agent is called "${step}"`)
}
