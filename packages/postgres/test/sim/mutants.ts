import { EVERY_KEY } from '@meridian/topology'
import type { DatabaseState } from '../../src/stored/state.ts'
import { plan } from '../../src/streams/plan/plan.ts'
import type { Facts, Planned } from '../../src/streams/plan/step.ts'
import type { Rule } from './ledger.ts'

// Deliberately faulty agents, which prove that the simulation's rules catch real bugs. A mutant either changes the
// input or output of the real planner, or switches off a safeguard in the simulated steps.

/** A safeguard that the model leaves out. */
export type Flaw =
  | 'no guard'
  | 'no outwait'
  | 'no patience'
  | 'no wait for the copy'
  | 'no call-off'
  | 'ready unseen'
  | 'no stop'
  | 'any handover'
  | 'no versions'
  | 'no second poll'
  | 'endless leases'
  | 'no shortening'
  | 'endless not recorded'
  | 'stop not recorded'
  | 'stop ended first'
  | 'no home at the barrier'
  | 'no trial commit'
  | 'no revision'
  | 'any copy in step'
  | 'list records no successor'

export interface Mutant {
  readonly plan?: (facts: Facts) => Planned[]
  readonly flaw?: Flaw
}

/** A mutant whose planner gets a falsified state of its own database. */
const withFalseState = (change: (local: DatabaseState) => Partial<DatabaseState>): Mutant => ({
  plan: (facts) => plan({ ...facts, local: { ...facts.local, ...change(facts.local) } }),
})

/** A mutant that changes or omits planned steps. */
const withChangedSteps = (change: (step: Planned, facts: Facts) => Planned | Planned[]): Mutant => ({
  plan: (facts) => plan(facts).flatMap((step) => change(step, facts)),
})

/** Agents with one fault each, and the rule that must catch it. Each has a story in `mutant-stories.json`. */
export const MUTANTS: readonly (readonly [name: string, rule: Rule, mutant: Mutant])[] = [
  ['lets no lease end', 'one fence', { flaw: 'endless leases' }],
  ['takes keys out of the record before it has shortened their lease', 'one fence', { flaw: 'no shortening' }],
  ['takes an endless lease that the global tier does not know', 'one fence', { flaw: 'endless not recorded' }],
  ['takes a longer lease that the global tier does not know', 'one fence', { flaw: 'stop not recorded' }],
  ['ends a planned stop before it has shortened the lease', 'one fence', { flaw: 'stop ended first' }],
  ['admits the rows of every stream', 'last copy', { flaw: 'no guard' }],
  ['lets a new filter tear a transaction', 'complete copy', { flaw: 'no outwait' }],
  ['does not wait for the stream of the old owner', 'no needless stream', { flaw: 'no patience' }],
  ['takes an owner that it cannot read for ready to follow', 'no needless copy', { flaw: 'ready unseen' }],
  [
    'opens before its own slow steps have set the filters',
    'no needless copy',
    withChangedSteps((step, { limits }) =>
      step.kind === 'begin-ownership' && step.afterMs ? { ...step, afterMs: limits.settleMs } : step,
    ),
  ],
  ['gives a copy up before the next can begin', 'no copy goes early', { flaw: 'no wait for the copy' }],
  ['lets a takeover wait for a copy that cannot begin', 'planning ends', { flaw: 'no call-off' }],
  ['overwrites what a worker has stored', 'no needless stream', { flaw: 'no versions' }],
  ['reads on after a thaw of keys that it has taken over', 'synchronous', { flaw: 'no stop' }],
  ['takes a first copy that has passed its handover', 'planning ends', { flaw: 'any handover' }],
  [
    'resumes a stream right after a takeover',
    'synchronous',
    withChangedSteps((step, { local }) => {
      const stream = local.streams.find(({ name, kind }) => name === step.on && kind === 'steady')
      return stream && step.kind === 'wait' ? { kind: 'start-stream', on: step.on, stream } : step
    }),
  ],
  [
    'lets commits go before it has recorded that',
    'in step',
    withChangedSteps((step) =>
      step.kind === 'record-alone' && step.afterMs ? { ...step, kind: 'set-synchronous', names: '' } : step,
    ),
  ],
  ['records a standby as in step before that has caught up', 'in step', { flaw: 'no trial commit' }],
  ['lets a late request undo "alone"', 'in step', { flaw: 'no revision' }],
  ['takes the record for every copy of the standby', 'in step', { flaw: 'any copy in step' }],
  ['goes on alone in strict mode', 'strict', { plan: (facts) => plan({ ...facts, isStrict: false }) }],
  [
    'acknowledges the commits that wait for a lost slot',
    'strict',
    withChangedSteps((step) => (step.kind === 'stop-writes' ? { ...step, kind: 'set-synchronous', names: '' } : step)),
  ],
  [
    'confirms lost transactions away',
    'exact list',
    withChangedSteps((step, { local }) =>
      step.kind === 'advance-retention-slot' ? { ...step, lsn: local.lsn } : step,
    ),
  ],
  [
    'lists all that its slot has',
    'exact list',
    withChangedSteps((step, { local: { retentionSlot } }) =>
      step.kind === 'list-lost' && retentionSlot
        ? { ...step, from: { slot: retentionSlot.name, lsn: retentionSlot.confirmed ?? 0 } }
        : step,
    ),
  ],
  [
    'begins the list of a promotion too early',
    'exact list',
    withChangedSteps((step) =>
      step.kind === 'drop-stream' && step.promotion
        ? { ...step, promotion: { ...step.promotion, endedLsn: step.promotion.endedLsn - 3 } }
        : step,
    ),
  ],
  [
    'waits for an operator after a promotion',
    'planning ends',
    withChangedSteps((step) =>
      step.kind === 'save-rows'
        ? { kind: 'note-unlisted', on: step.on, copy: step.copy, successor: step.ownership, why: '', keeps: true }
        : step,
    ),
  ],
  [
    'sends all keys',
    'residency',
    withChangedSteps((step) => (step.kind === 'widen-filter' ? { ...step, added: [EVERY_KEY] } : step)),
  ],
  ['moves a tenant ahead of the global rows', 'home before tenant', { flaw: 'no home at the barrier' }],
  [
    'deletes the global rows before it copies them again',
    'global rows are there',
    withChangedSteps((step) => {
      if (step.kind !== 'copy-rows') return step
      const { isHome: _isHome, ...plain } = step
      return plain
    }),
  ],
  [
    'opens tenants without the global rows',
    'global rows are there',
    {
      plan: (facts) => [
        ...plan({ ...facts, local: { ...facts.local, hasGlobalRows: false } }).filter(
          ({ kind }) => kind === 'begin-ownership',
        ),
        ...plan(facts),
      ],
    },
  ],
  [
    'deletes the global rows when it is no standby of the home',
    'global rows are there',
    {
      plan: (facts) => [
        ...plan({ ...facts, local: { ...facts.local, hasGlobalRows: false } }).filter(
          ({ kind }) => kind === 'delete-rows',
        ),
        ...plan(facts),
      ],
    },
  ],
  ['drops no slot', 'planning ends', withChangedSteps((step) => (step.kind === 'drop-slot' ? [] : step))],
  [
    'opens after a restore',
    'complete copy',
    withChangedSteps((step) => (step.kind === 'set-standing' ? { ...step, standing: 'resumed' } : step)),
  ],
  ['takes a disk snapshot for a plain restart', 'complete copy', withFalseState(() => ({ lostWrites: false }))],
  ['needs a standby after a plain restart', 'planning ends', withFalseState(() => ({ lostWrites: null }))],
  [
    'takes a first copy for complete',
    'complete copy',
    withFalseState(({ copies }) => ({
      copies: copies.map((copy) => (copy.state === 'copying' ? { ...copy, state: 'following' } : copy)),
    })),
  ],
  [
    'forgets how far a copy had come',
    'last copy',
    withFalseState(({ copies }) => ({ copies: copies.map((copy) => ({ ...copy, was: undefined })) })),
  ],
  [
    'deletes rows without recording who has them',
    'last copy',
    {
      ...withChangedSteps((step) => (step.kind === 'delete-rows' ? { ...step, successors: [] } : step)),
      flaw: 'list records no successor',
    },
  ],
  ['lists lost writes without recording who has the others', 'last copy', { flaw: 'list records no successor' }],
  ['deletes rows by an outdated poll', 'last copy', { flaw: 'no second poll' }],
  [
    'lists nothing',
    'exact list',
    withChangedSteps((step) => (step.kind === 'list-lost' ? { ...step, from: undefined, unchanged: undefined } : step)),
  ],
  [
    'hides a gap in its list',
    'last copy',
    withChangedSteps((step) => (step.kind === 'list-lost' ? { ...step, gap: undefined } : step)),
  ],
  [
    'holds on to lost rows without a word',
    'accounted for',
    withChangedSteps((step, { assignments }) => (step.kind === 'list-lost' && assignments.length === 0 ? [] : step)),
  ],
  [
    'overlooks a hole',
    'planning ends',
    withFalseState(({ marks }) => ({ marks: marks.map((mark) => ({ ...mark, hasHole: false })) })),
  ],
]
