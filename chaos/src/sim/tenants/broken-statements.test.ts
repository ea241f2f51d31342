import { isRunning } from '@meridian/global'
import {
  StatusServiceDefinition,
  TenantServiceDefinition,
  UsageServiceDefinition,
  ViewServiceDefinition,
} from '@meridian/protocol'
import type { PlaceTenantsRequest, RefusedStatements, SeenStatement, TenantOrder } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { keyOfText } from '@meridian/topology'
import { expect, test, vi } from 'vitest'
import { addressOf, KEYSPACE as keyspace } from '../cluster/plan.ts'
import { TenantWorld } from './tenant-world.ts'

vi.setConfig({ testTimeout: 300_000 })

const CALL = { timeoutMs: 10_000 }
const LOCK = {
  text: 'select from jobs for update',
  need: 'one-owner',
  why: 'locks rows',
  calls: 3,
  agoMs: 0,
  remedies: [],
}
const COUNT = {
  text: 'select count(*) from jobs',
  need: 'complete-copy',
  why: 'reads all',
  calls: 9,
  agoMs: 0,
  remedies: [],
}
const MAX = { ...COUNT, text: 'select max(id) from jobs', route: 'forwarded' }

test('a placement that would break statements of real traffic names them, and needs force', async () => {
  const world = await new TenantWorld(1).open()
  const [a, b, c] = [world.region(0), world.region(1), world.region(2)]
  const channel = (at: number, server = 0) =>
    world.server().pool.channel(addressOf(world.sim.plans[at]?.servers[server] ?? ''))
  const report = (at: number, run: string, statements: SeenStatement[] | undefined, refused?: RefusedStatements) => {
    const seen = statements && { statements, countedMs: 3_600_000 }
    const sent = {
      keyspace,
      proxy: 'p',
      run,
      sequence: 1,
      fromAgoMs: 0,
      toAgoMs: 0,
      rows: [],
      proxies: 1,
      statements: seen,
      refused,
    }
    return world.finish(clientOf(UsageServiceDefinition, channel(at)).reportUsage(sent, CALL))
  }
  const place = (order: Partial<TenantOrder>, more: Partial<PlaceTenantsRequest> = {}) => {
    const tenants = [{ tenant: 'FR', owner: '', standbys: [], residency: [], line: 0, ...order }]
    const request = {
      operation: world.operation(),
      keyspace,
      tenants,
      validateOnly: false,
      reason: '',
      requester: 'ann',
      ...more,
    }
    return world.finish(clientOf(TenantServiceDefinition, channel(2)).placeTenants(request, CALL))
  }
  await report(0, 'first', [LOCK, COUNT, MAX])
  await report(0, 'restarted', [])
  await report(1, 'older', undefined)

  const preview = await place({ owner: b }, { validateOnly: true })
  expect(preview.brokenStatements).toMatchObject([{ text: LOCK.text, region: a, calls: 3 }])
  expect(preview.obstacles).toEqual([expect.stringMatching(/^1 statement that the application has run .* --force$/)])
  expect(preview.warnings.filter((text) => text.includes('statement') || text.includes('refused in'))).toEqual([
    `would be refused in ${a} because ${a} would not own all tenants: ${LOCK.text} [3 calls seen; it locks rows]`,
    `it is unknown which statements without a tenant would break in ${b}: a proxy there does not count them. Upgrade it`,
    expect.stringContaining('for only 60.0 min, so they may have missed rare ones'),
  ])
  await expect(place({ owner: b })).rejects.toThrow(LOCK.text)
  expect(world.server().globalView.jobs.size).toBe(0)

  expect((await place({ owner: b }, { force: true })).brokenStatements).toHaveLength(1)
  await world.until('the move', () => world.server().ownership.lookupLocal(keyspace, keyOfText('FR')).owner === b)
  await world.until('its end', () => ![...world.server().globalView.jobs.values()].some(isRunning))
  // The lock is refused by now, so it prevents nothing more.
  expect(await place({ tenant: 'DE', owner: b }, { validateOnly: true })).toMatchObject({ obstacles: [] })
  await expect(place({ residency: [b, c] })).rejects.toThrow(`${a} would lack the rows of some tenants: ${COUNT.text}`)
  await expect(place({ standbys: [c] })).rejects.toThrow(COUNT.text)

  const restriction = await place({ residency: [b, c] }, { validateOnly: true })
  expect(restriction).toMatchObject({
    brokenStatements: [{ text: COUNT.text }],
    forwardedStatements: [{ text: MAX.text }],
  })
  expect(restriction.warnings).toContainEqual(expect.stringContaining(`forwarded across the WAN from ${a} to ${b}`))

  // A refusal is shown in every region, and impairs none.
  const refusal = { keyspace, text: LOCK.text, sqlstate: '0A000', cause: 'it locks rows', calls: 2, agoMs: 0 }
  await report(0, 'refusing', [], { statements: [refusal] })
  const status = await world.finish(clientOf(StatusServiceDefinition, channel(0)).getStatus({}, CALL))
  expect(status.refused?.statements).toMatchObject([{ text: LOCK.text, calls: 2 }])
  const look = async () =>
    (await world.finish(clientOf(ViewServiceDefinition, channel(2)).getOverview({}, CALL))).overview
  let overview = await look()
  for (let looks = 0; looks < 100 && overview?.problems.length === 0; looks++) overview = await look()
  expect(overview?.problems).toMatchObject([{ kind: 'statements-refused', region: a }])
  expect(overview?.regions.find(({ region }) => region === a)?.state).toBe('healthy')

  world.kill(0)
  const blind = await place({ standbys: [c] }, { validateOnly: true })
  expect(blind.warnings).toContainEqual(
    expect.stringContaining(`unknown which statements without a tenant would break in ${a}`),
  )
})
