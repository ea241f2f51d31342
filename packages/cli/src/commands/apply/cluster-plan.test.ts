import { readFileSync } from 'node:fs'
import { desiredSchema, parseDesired, yamlText } from '@meridian/deploy/desired'
import type { AccessRecord } from '@meridian/global'
import { expect, test } from 'vitest'
import { accessPlan, changedAccess, exportedAccess, exportedSettings, settingsSteps } from './cluster-plan.ts'

const NOBODY: AccessRecord = { grants: [], roles: [], secondPerson: true }
const NOTHING = { steps: [], held: [], unlisted: [], problems: [] }
const read = (text: string) => parseDesired(text, 'f.yaml')
const plan = (text: string, record: AccessRecord, revoke = false, prune = false) =>
  accessPlan(read(text), record, { regions: ['us-east'], caller: ['client:admin'], revoke, prune })
const applied = (text: string, record: AccessRecord, count = Infinity) =>
  plan(text, record)
    .steps.slice(0, count)
    .reduce((next, { change }) => changedAccess(next, change), record)
const FILE = `
grants:
  - { who: 'client:alice', roles: [security-officer] }
  - { who: 'client:admin', roles: [security-officer] }
  - { who: 'group:Domain Admins', roles: [mover, region-operator@us-east] }
roles: [{ name: mover, permissions: ['range:transfer', '*:read'] }]`

test('roles come first, and the grant that would end the rights of the caller comes last', () => {
  expect(plan(FILE, NOBODY).steps.map(({ text }) => text)).toEqual([
    'role mover: range:transfer *:read',
    'group:Domain Admins: grant mover region-operator@us-east',
    'client:admin: grant security-officer',
    'client:alice: grant security-officer',
  ])
})

test.each([0, 1, 2, 3, 4])('interrupted after %i steps it converges, and its export changes nothing', (count) => {
  const record = applied(FILE, applied(FILE, NOBODY, count))
  expect(record.grants).toHaveLength(3)
  expect(plan(FILE, record)).toEqual(NOTHING)
  expect(plan(yamlText(exportedAccess(record)), record)).toEqual(NOTHING)
})

test('roles are revoked only on request, and never those of the last officer', () => {
  const record = applied(FILE, NOBODY)
  const one = "grants: [{ who: 'client:alice', roles: [] }]"
  expect(plan(one, record)).toMatchObject({ steps: [], held: [expect.stringContaining('--revoke')] })
  expect(plan(one, record, true).steps).toMatchObject([{ change: { kind: 'revoke', roles: ['security-officer'] } }])
  const both = one.replace('[{', "[{ who: 'client:admin', roles: [] }, {")
  expect(plan(both, record, true).problems).toMatchObject([{ path: ['grants', 0] }])
})

test('what a section does not name is told, and removed only with prune', () => {
  const record = applied(FILE, NOBODY)
  const fewer = "roles: []\ngrants: [{ who: 'client:admin', roles: [security-officer] }]"
  expect(plan(fewer, record)).toMatchObject({ steps: [], held: [], unlisted: { length: 3 } })
  expect(plan(fewer, record, false, true).steps.map(({ text }) => text)).toEqual([
    'client:alice: revoke security-officer',
    'group:Domain Admins: revoke mover region-operator@us-east',
    'role mover: delete',
  ])
  expect(plan('keyspaces: []', record, false, true)).toEqual(NOTHING)
})

test.each([
  ["roles: [{ name: viewer, permissions: ['map:read'] }]", 'built in'],
  ["roles: [{ name: a, permissions: ['map:eat'] }]", 'nothing needs'],
  ['grants: [{ who: bob, roles: [viewer] }]', 'cannot have roles'],
  ["grants: [{ who: 'user:bob', roles: [king] }]", 'no role king'],
  ["grants: [{ who: 'user:bob', roles: [region-operator@mars] }]", 'no region mars'],
  ["grants: [{ who: 'user:bob', roles: [] }, { who: 'user:bob', roles: [] }]", 'twice'],
])('%s is refused', (text, says) => {
  expect(plan(text, NOBODY).problems).toMatchObject([{ message: expect.stringContaining(says) }])
})

test('settings that differ change in one step', () => {
  const present = { regionLeaseMs: 9000, nodeLeaseMs: 2500, maxClockOffsetMs: 500, moratorium: true }
  expect(settingsSteps(read(yamlText(exportedSettings(present))), present)).toEqual([])
  const steps = settingsSteps(read('settings: { regionLease: 12s, nodeLease: 2500ms, moratorium: false }'), present)
  expect(steps.map(({ change }) => change.changes)).toEqual([{ regionLeaseMs: 12_000, moratorium: false }])
})

test('the committed schema is what `meridian export --schema` prints', () => {
  const file = new URL('../../../../../docs/reference/desired-state.schema.json', import.meta.url)
  expect(JSON.parse(readFileSync(file, 'utf8'))).toEqual(desiredSchema())
})
