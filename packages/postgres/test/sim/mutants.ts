import { plan } from '../../src/agent/plan/plan.ts'
import type { Planned } from '../../src/agent/plan/step.ts'
import type { DatabaseState } from '../../src/agent/state.ts'
import type { Planner } from './agent.ts'
import type { Rule } from './ledger.ts'

const seeing =
  (change: (local: DatabaseState) => Partial<DatabaseState>): Planner =>
  (facts) =>
    plan({ ...facts, local: { ...facts.local, ...change(facts.local) } })

const doing =
  (change: (step: Planned) => Planned | Planned[]): Planner =>
  (facts) =>
    plan(facts).flatMap(change)

/** Planners with one fault each, and the rule that must catch it. */
export const MUTANTS: readonly (readonly [name: string, rule: Rule, planner: Planner])[] = [
  [
    'leads what it should follow',
    'one fence',
    (facts) =>
      plan({
        ...facts,
        duties: facts.duties.map((duty) => (duty.generation > 1 ? { ...duty, role: 'leader' } : duty)),
      }),
  ],
  [
    'opens after a restore',
    'complete copy',
    doing((step) => (step.kind === 'stand' ? { ...step, standing: 'resumed' } : step)),
  ],
  [
    'takes a first copy for complete',
    'complete copy',
    seeing(({ copies }) => ({
      copies: copies.map((copy) => (copy.state === 'copying' ? { ...copy, state: 'following' } : copy)),
    })),
  ],
  [
    'forgets how far a copy had come',
    'last copy',
    seeing(({ copies }) => ({ copies: copies.map((copy) => ({ ...copy, was: undefined })) })),
  ],
  [
    'lists nothing',
    'last copy',
    doing((step) => (step.kind === 'list' ? { ...step, from: undefined, unchanged: undefined } : step)),
  ],
  [
    'hides a gap in its list',
    'last copy',
    doing((step) => (step.kind === 'list' ? { ...step, gap: undefined } : step)),
  ],
  [
    'does not count the marks of a slot',
    'last copy',
    doing((step) =>
      step.kind === 'list' && step.from ? { ...step, from: { slot: step.from.slot, lsn: step.from.lsn } } : step,
    ),
  ],
  [
    'holds on to lost rows without a word',
    'accounted for',
    (facts) => plan(facts).filter((step) => step.kind !== 'list' || facts.duties.length > 0),
  ],
  [
    'overlooks a hole',
    'planning ends',
    seeing(({ marks }) => ({ marks: marks.map((mark) => ({ ...mark, hasHole: false })) })),
  ],
]
