import { NO_VERSION, operationId, regionId } from '@meridian/topology'
import type { StoredVersion, SubjectRecord } from '@meridian/topology'
import { expect, test } from 'vitest'
import { decide } from './decide.ts'
import type { Facts, Survey } from './decide.ts'
import { steer } from './steer.ts'

const [EU, US] = [regionId('eu'), regionId('us')]
const V1 = { number: 1, digest: 'a', label: '1' }
const rules = {
  soakMs: 10,
  patienceMs: 30,
  failuresPerMillion: 0,
  autoRollback: false,
  oneStep: false,
  checkOnly: false,
  regions: [],
}
const SHARE = { rules: { ...rules, failuresPerMillion: 100_000 } }
const RECORD: SubjectRecord = {
  subject: 'schema/shop',
  nodes: true,
  active: NO_VERSION,
  next: V1,
  wanted: V1,
  operation: operationId('r'),
  state: 'running',
  stage: 'expand',
  waves: [EU, US],
  wave: 1,
  canary: 'eu/n1',
  without: [],
  attempt: 1,
  note: '',
  rules,
  hints: {},
}
const of = (counts: Partial<Survey['counts']>, more: Partial<Survey> = {}): Partial<Facts> => {
  const all = { done: 0, working: 0, failed: 0, silent: 0, waiting: 0, absent: 0, ...counts }
  return {
    surveys: new Map([
      [EU, { counts: all, hasTexts: true, canary: 'n1', failures: ['n2: full'], silences: [], ...more }],
    ]),
  }
}
const FACTS = { ...of({ done: 10 }), unanswered: [], silentMs: 0, calmMs: 10, owners: [EU, US], pending: [] } as Facts
const [HALTED, GATED] = [{ state: 'halted' } as const, { active: V1, stage: 'active' } as const]

test.each<[string, Partial<SubjectRecord>, Partial<Facts>, Partial<SubjectRecord> | undefined]>([
  ['a calm wave is followed by the next', {}, {}, { wave: 2 }],
  ['not before the soak time', {}, { calmMs: 9 }, undefined],
  ['work has no time limit', {}, { ...of({ working: 1 }), calmMs: 1e9 }, undefined],
  [
    'a failure halts at once',
    {},
    of({ working: 9, failed: 1 }),
    { ...HALTED, note: '1 of 10 targets failed: n2: full' },
  ],
  ['a failure within the share does not', SHARE, of({ done: 9, failed: 1 }), { wave: 2, state: 'running' }],
  ['one above it does', SHARE, of({ done: 8, failed: 1 }), HALTED],
  [
    'the gate of a schema knows no share',
    { ...SHARE, wave: 2 },
    of({ done: 9, failed: 1 }),
    { ...HALTED, active: NO_VERSION },
  ],
  [
    'that of parameters does',
    { ...SHARE, wave: 2, subject: 'parameters/p' },
    of({ done: 9, failed: 1 }),
    { active: V1 },
  ],
  ['nor does a rollback', { ...SHARE, stage: 'revert' }, of({ done: 9, failed: 1 }), HALTED],
  [
    'equal causes are told once',
    {},
    of({ failed: 3 }, { failures: ['app:a: no: full', 'b: other', 'c: no: full'] }),
    { note: '3 of 3 targets failed: app:a, c: no: full; b: other' },
  ],
  ['silence is waited for', {}, { ...of({ silent: 1 }), silentMs: 29 }, undefined],
  ['and then fails', {}, { ...of({ silent: 1 }), silentMs: 30 }, HALTED],
  ['a region is waited for', {}, { unanswered: [{ region: US, isLost: false }] }, undefined],
  ['and then passed over', {}, { unanswered: [{ region: US, isLost: true }] }, { without: [US], wave: 1 }],
  ['until it answers', { without: [US] }, {}, { without: [], wave: 1 }],
  ['a canary that is gone is replaced', { wave: 0 }, of({ waiting: 9, absent: 1 }), { stage: 'check' }],
  ['the gate waits for coverage', { wave: 2 }, { uncovered: 'gap' }, undefined],
  ['and then halts', { wave: 2 }, { uncovered: 'gap', calmMs: 40 }, { ...HALTED, active: NO_VERSION }],
  [
    'what removes waits until all have seen the gate',
    { wave: 2 },
    { pending: [{ ...V1, contract: true } as StoredVersion] },
    GATED,
  ],
  ['also for a lost owner', { ...GATED, without: [US] }, { unanswered: [{ region: US, isLost: true }] }, undefined],
  [
    'not for a lost standby',
    { ...GATED, without: [US] },
    { unanswered: [{ region: US, isLost: true }], owners: [EU] },
    { stage: 'contract' },
  ],
  ['the first wave has a canary', { stage: 'check' }, {}, { stage: 'expand', waves: [EU], wave: 0, canary: 'eu/n1' }],
  [
    'a version of `schema run` goes to all regions at once',
    { stage: 'check', hints: { run: 'true' } },
    {},
    { stage: 'expand', waves: [EU], wave: 1, canary: '' },
  ],
  ['no wave begins without the texts', { stage: 'check' }, of({ done: 2 }, { hasTexts: false }), undefined],
  [
    'a failed check ends the rollout',
    { stage: 'check' },
    of({ failed: 1 }),
    { state: 'failed', next: NO_VERSION, stage: 'contract' },
  ],
  [
    'a check alone changes nothing',
    { stage: 'check', rules: { ...rules, checkOnly: true } },
    {},
    { state: 'done', next: NO_VERSION },
  ],
])('%s', (_, record, facts, expected) => {
  const next = decide({ ...RECORD, ...record }, { ...FACTS, ...facts })
  expect(next).toEqual(expected && expect.objectContaining(expected))
})

test.each<[Parameters<typeof steer>[1], Partial<SubjectRecord>, Partial<SubjectRecord> | string | undefined]>([
  ['pause', HALTED, undefined],
  ['resume', { state: 'paused' }, { state: 'running', attempt: 1 }],
  ['resume', HALTED, 'rollout retry'],
  ['retry', HALTED, { state: 'running', attempt: 2 }],
  ['retry', { state: 'done' }, 'has ended as done'],
  ['rollback', HALTED, { state: 'running', stage: 'revert', next: NO_VERSION }],
  ['rollback', GATED, 'has passed the gate'],
  ['rollback', { state: 'aborted' }, undefined],
  ['abort', GATED, { state: 'aborted', stage: 'active' }],
  ['abort', { ...GATED, stage: 'contract' }, { state: 'aborted', stage: 'active' }],
  ['abort', { ...GATED, stage: 'contract', subject: 'parameters/p' }, { state: 'aborted', stage: 'contract' }],
  ['abort', { ...HALTED, stage: 'revert' }, { state: 'failed' }],
])('%s of %j', (verb, record, expected) => {
  const next = () => steer({ ...RECORD, ...record }, verb, '')
  let outcome: unknown
  try {
    outcome = next()
  } catch (error) {
    outcome = String(error)
  }
  expect(outcome).toEqual(
    typeof expected === 'string' ? expect.stringContaining(expected) : expected && expect.objectContaining(expected),
  )
})
