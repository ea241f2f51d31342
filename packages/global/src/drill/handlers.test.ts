import type { BeginDrillRequest } from '@meridian/protocol'
import type { Call } from '@meridian/rpc'
import { StampedStore } from '@meridian/store'
import { MemoryCluster } from '@meridian/store/memory'
import { AUDIT_KEY } from '@meridian/topology'
import { expect, test } from 'vitest'
import { EAST, openGlobalServer } from '../../test/world.ts'
import { restoreAccess } from '../access/restore-access.ts'
import { Jobs } from '../job/jobs.ts'
import { registerRegion } from '../region-lease/region-registry.ts'
import { approvalText, checkedOrder, runningDrill } from './drill-order.ts'
import { drillHandlers } from './handlers.ts'

const operation = 'drill-0000000a'
const REQUEST: BeginDrillRequest = {
  operation,
  name: 'lose-region',
  region: EAST,
  otherRegions: [],
  digest: 'ab'.repeat(32),
  faults: ['silence'],
  acceptLoss: false,
  reason: '',
  requester: '',
  dryRun: false,
}
const GRANTS = [
  { subject: 'client:alice', roles: ['global-operator', 'application'] },
  { subject: 'client:bob', roles: ['global-operator'] },
  { subject: 'client:olga', roles: ['security-officer'] },
] as const

async function startServer(cluster: MemoryCluster) {
  const server = await openGlobalServer(cluster, 'a')
  const { view, service: ownership, hlc, wall, signal } = server
  const auditor = { server: 'a', known: (key: string) => view.record(key), stamp: () => hlc.now() }
  const store = new StampedStore(server.store, hlc, auditor)
  await registerRegion(store, { region: EAST, displayName: 'East', servers: ['a.test:1'] }, signal)
  await restoreAccess(store, { grants: GRANTS, roles: [], secondPerson: true }, signal)
  const wallMs = () => wall.nowMs()
  const jobs = new Jobs({ store, view, ownership, kinds: [], hlc, wallMs })
  const drills = drillHandlers(() => ({ globalStore: store, globalView: view, ownership, jobs, wallMs }))
  const as = (name: string): Call => ({ signal, caller: { world: 'w', region: EAST, role: 'client', name } })
  await drills.allowDrills({ allowed: true }, as('bob'))
  return { ...server, drills, as }
}

test('a drill needs every permission that its runner will use', async () => {
  await using cluster = new MemoryCluster()
  await using server = await startServer(cluster)
  await expect(server.drills.beginDrill(REQUEST, server.as('bob'))).rejects.toThrow(': data:read, data:write.')
  expect(runningDrill(server.view)).toBeUndefined()
})

test('only its runner renews a drill and gives the verdict, and the audit log has all but the renewals', async () => {
  await using cluster = new MemoryCluster()
  await using server = await startServer(cluster)
  const { drills, as, view, wall } = server
  const audited = () => String(Buffer.from(view.record(AUDIT_KEY)?.value ?? []))
  await drills.beginDrill(REQUEST, as('alice'))
  expect(runningDrill(view)).toMatchObject({ id: operation, region: EAST, faults: ['silence'], acceptLoss: false })
  const begun = audited()
  for (const text of [operation, 'silence', 'acceptLoss', 'ab'.repeat(16), 'alice']) expect(begun).toContain(text)

  wall.advance(4000)
  const { revision } = view
  await drills.renewDrill({ operation }, as('alice'))
  expect([view.revision, audited()]).toEqual([revision + 1n, begun])

  const end = (verdict: string, name: string) => drills.endDrill({ operation, verdict, rehearsed: true }, as(name))
  await expect(drills.renewDrill({ operation }, as('bob'))).rejects.toMatchObject({ code: 'FORBIDDEN' })
  await expect(end('passed', 'bob')).rejects.toMatchObject({ code: 'FORBIDDEN' })
  await expect(end('fine', 'alice')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await end('abandoned', 'bob')
  expect(await end('passed', 'alice')).toMatchObject({ drill: { phase: 'heal', note: 'abandoned' } })
  expect(audited()).toContain('"verdict":"abandoned"')
  expect(runningDrill(view)).toBeUndefined()
})

test.each<Partial<BeginDrillRequest>>([
  { name: 'other' },
  { region: 'eu-west' },
  { otherRegions: ['eu-west'] },
  { digest: 'cd'.repeat(32) },
  { faults: ['silence', 'isolate'] },
  { acceptLoss: true },
])('another approval is needed for %j, but not for another id', (change) => {
  const text = (other: Partial<BeginDrillRequest>) => approvalText(checkedOrder({ ...REQUEST, ...other }))
  expect(text(change)).not.toBe(text({}))
  expect(text({ ...change, operation: 'drill-0000000b' })).toBe(text(change))
})

test.each<Partial<BeginDrillRequest>>([
  { operation: 'shop' },
  { name: 'a in b' },
  { digest: '' },
  { faults: ['a, b'] },
])('%j is refused', (change) =>
  expect(() => checkedOrder({ ...REQUEST, ...change })).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' })),
)
