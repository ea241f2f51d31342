import { isRunning } from '@meridian/global'
import { TenantServiceDefinition } from '@meridian/protocol'
import type { TenantOrder } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { EMPTY_KEY, JOB_INPUT_PREFIX, keyOfBytes, keyOfText } from '@meridian/topology'
import type { OperationId } from '@meridian/topology'
import { expect, test, vi } from 'vitest'
import { addressOf, KEYSPACE as keyspace } from '../cluster/plan.ts'
import { TenantWorld } from './tenant-world.ts'

vi.setConfig({ testTimeout: 300_000 })

/** The first region owns all tenants, and only the second follows. */
async function shop(seed: number) {
  const world = await new TenantWorld(seed).open()
  const [a, b, c] = [world.region(0), world.region(1), world.region(2)]
  await world.finish(
    world.mutate({ kind: 'assign', keyspace, assignments: [{ start: EMPTY_KEY, owner: a, standbys: [b] }] }),
  )
  await world.pass(5000)
  const send = async (orders: Partial<TenantOrder>[], operation = world.operation()): Promise<OperationId> => {
    const client = clientOf(
      TenantServiceDefinition,
      world.server(0).pool.channel(addressOf(world.sim.plans[2]?.servers[0] ?? '')),
    )
    const tenants = orders.map((each) => ({ tenant: '', owner: '', standbys: [], residency: [], line: 0, ...each }))
    const request = { operation, keyspace, tenants, validateOnly: false, reason: '', requester: 'ann' }
    await client.placeTenants(request, { timeoutMs: 10_000 })
    return operation
  }
  const begin: typeof send = (...given) => world.finish(send(...given))
  const job = (id: OperationId) => world.server().globalView.jobs.get(id)
  const end = async (id: OperationId): Promise<string> => {
    await world.until('the end of the job', () => !isRunning(job(id)))
    const inputs = await world.finish(
      world.server().globalStore.list(JOB_INPUT_PREFIX, { consistency: 'local', signal: world.signal }),
    )
    expect(inputs.records).toEqual([])
    return `${job(id)?.phase}: ${job(id)?.note}`
  }
  const regions = (tenant: string) => {
    const { owner, standbys } = world.server().ownership.lookupLocal(keyspace, keyOfText(tenant))
    return [owner, ...standbys]
  }
  /** The copy of a tenant in the third region makes no progress. */
  const stall = (tenant: string): void => {
    for (const node of world.nodes.slice(2))
      node.trouble = ({ start }) => (keyOfBytes(start) === tenant ? { obstacle: 'a row is in the way' } : {})
  }
  const merged = (count: number) => world.until(`${count} ranges`, () => world.ranges.length === count)
  return { world, a, b, c, send, begin, job, end, regions, stall, merged }
}

test('a tenant keeps its number of standbys, and leaves no trace after a round trip through all regions', async () => {
  const { a, b, c, begin, end, regions, merged } = await shop(1)
  for (const [owner, standby] of [
    [c, b],
    [b, c],
    [a, b],
  ] as const) {
    expect(await end(await begin([{ tenant: 'FR', owner }]))).toBe('done: 1 tenant placed')
    expect([regions('FR'), regions('FRA')]).toEqual([
      [owner, standby],
      [a, b],
    ])
  }
  await merged(1)
})

test('a job of many tenants outlasts the kill of each server', async () => {
  const { world, b, c, begin, end, job, regions } = await shop(2)
  const orders = Array.from({ length: 80 }, (_, at) => ({ tenant: `t${at}`, owner: at % 2 === 0 ? b : c }))
  const id = await begin(orders)
  await begin(orders, id)
  await expect(begin(orders.slice(1), id)).rejects.toMatchObject({ code: 'OPERATION_REUSED' })
  await world.until('the first transfer', () => world.ranges.some(({ status }) => status === 'moving'))
  expect(isRunning(job(id))).toBe(true)
  const servers = world.sim.plans.flatMap((plan) => plan.servers)
  for (const name of servers) world.processes.kill(name)
  for (const name of servers) world.processes.start(name)
  expect(await end(id)).toBe('done: 80 tenants placed')
  expect(orders.filter(({ tenant, owner }) => regions(tenant)[0] !== owner || regions(tenant).length !== 2)).toEqual([])
})

test.each([
  [4, /^done: 20 tenants placed/],
  [5, /^failed: 20 of 20 tenants not placed; .* has a lease that is late/],
])('a job whose target is late with its lease %i times ends as %s', async (times, outcome) => {
  const { world, c, begin, end, stall } = await shop(11)
  world.nodes[2].trouble = () => ({ obstacle: 'a row is in the way' })
  const id = await begin(Array.from({ length: 20 }, (_, at) => ({ tenant: `t${at}`, owner: c })))
  const machines = world.sim.plans[2].servers.map((name) => world.sim.process(name).machine)
  const transfers = (phase) =>
    world
      .server(0)
      .transfers.list(true)
      .filter((each) => each.phase === phase).length
  for (let time = 1; time <= times; time++) {
    await world.until('the transfers', () => world.server(0).transfers.list(false).length === 20)
    for (const machine of machines) machine.freeze('seen')
    await world.until('their aborts', () => transfers('aborted') >= 20 * time)
    for (const machine of machines) machine.thaw()
    await world.pass(3000)
  }
  stall('nobody')
  expect(await end(id)).toMatch(outcome)
  expect(transfers('aborted')).toBe(20 * times)
})

test.each(['failed', 'aborted'])(
  'a job that has %s keeps its moves, and puts the other tenants back',
  async (phase) => {
    const { world, a, b, c, begin, end, regions, stall, merged } = await shop(3)
    stall('DE')
    const id = await begin(['DE', 'FR'].map((tenant) => ({ tenant, owner: c })))
    await expect(begin([{ tenant: 'DE', owner: b }])).rejects.toThrow(`meridian ops wait ${id}`)
    await world.until('the first move', () => regions('FR')[0] === c)
    if (phase === 'aborted') await world.finish(world.server().jobs.abort(id, 'not now', world.signal))
    expect(await end(id)).toMatch(
      phase === 'aborted'
        ? 'aborted: 1 of 2 tenants placed; not now'
        : /^failed: 1 of 2 tenants not placed; DE: .*a row is in the way/,
    )
    expect([regions('DE'), regions('FR')]).toEqual([
      [a, b],
      [c, b],
    ])
    await merged(3)
  },
)

test('a rule gives up no standby before the new one has its copy, and is not called met while nodes do not tell', async () => {
  const { world, a, b, c, begin, end, job, regions, stall } = await shop(4)
  stall('FR')
  const id = await begin([{ tenant: 'FR', residency: [c, a] }])
  await world.pass(20_000)
  expect(regions('FR')).toEqual([a, c, b])
  stall('nobody')
  await world.until('the search', () => job(id)?.phase === 'purge')
  expect([regions('FR'), job(id)?.note]).toEqual([[a, c], expect.stringContaining('not known whether')])
  await world.finish(world.server().jobs.abort(id, '', world.signal))
  expect(await end(id)).toBe('aborted: 1 of 1 tenant placed')
  await expect(begin([{ tenant: 'FR', owner: b }])).rejects.toMatchObject({ code: 'RESIDENCY_VIOLATION' })
  expect(await end(await begin([{ tenant: 'FR', residency: ['none'] }]))).toMatch(/^done/)
  await world.until('the merge', () => world.ranges.length === 1)
})

test('a move leaves a rule alone that is set while it runs', async () => {
  const { world, a, b, c, begin, end, regions, stall } = await shop(6)
  stall('FR')
  const id = await begin([{ tenant: 'FR', owner: c }])
  await world.until('the transfer', () => regions('FR').includes(c))
  const rule = [a, b, c].toSorted()
  await world.finish(world.mutate({ kind: 'set-residency', keyspace, key: keyOfText('FR'), regions: rule }))
  stall('nobody')
  expect(await end(id)).toContain('its rule was changed meanwhile')
  expect(world.ranges[1]?.residency).toEqual(rule)
})

test('wrong orders are refused by line, and nothing moves', async () => {
  const { world, b, begin } = await shop(5)
  const orders = [
    ['FR', b],
    ['DE', 'mars'],
    ['FR', b],
  ].map(([tenant = '', owner = ''], at) => ({ tenant, owner, line: at + 1 }))
  await expect(begin(orders)).rejects.toThrow(/line 2: no region mars.*\nline 3: "FR" is named twice, first in line 1/)
  expect([world.ranges.length, world.server().globalView.jobs.size]).toEqual([1, 0])
})

test('an order of a plan is refused once a third region has its tenant', async () => {
  const { a, b, c, begin, end } = await shop(6)
  const planned = { tenant: 'FR', owner: b, from: a }
  expect(await end(await begin([{ ...planned, owner: c }]))).toMatch(/^done/)
  await expect(begin([planned])).rejects.toThrow(`"FR" has moved from "${a}" to ${c} since this plan`)
  await begin([{ ...planned, owner: c }])
})

test('the repeat of a failed move gives up no standby for a broken copy', async () => {
  const { a, b, c, begin, end, regions, stall } = await shop(7)
  stall('FR')
  const move = async () => end(await begin([{ tenant: 'FR', owner: b, standbys: [c] }]))
  expect(await move()).toMatch(/^failed/)
  expect(await move()).toMatch(/^failed/)
  expect(regions('FR')).toEqual([b, c, a])
  stall('nobody')
  expect(await move()).toMatch(/^done/)
})

test('of simultaneous jobs, only one gets a tenant', async () => {
  const { world, c, send } = await shop(8)
  const sent = ['FR', 'FR', 'DE'].map((tenant) => send([{ tenant, owner: c }]))
  const answers = await world.finish(Promise.allSettled(sent))
  expect(answers.filter(({ status }) => status === 'rejected')).toMatchObject([
    { reason: { message: expect.stringContaining('FR is in a running job') } },
  ])
})

test.each(['cleared', 'widened'])('a restriction fails if its rule is %s during the purge', async (how) => {
  const { world, a, b, begin, end, job } = await shop(9)
  const id = await begin([{ tenant: 'FR', residency: [a] }])
  await world.until('the search', () => job(id)?.phase === 'purge')
  const rule = how === 'widened' && { regions: [a, b].toSorted() }
  await world.finish(world.mutate({ kind: 'set-residency', keyspace, key: keyOfText('FR'), ...rule }))
  expect(await end(id)).toMatch(/^failed: .*the rule of FR was loosened/)
})

test('a job does not overwrite a rule that is committed just before its own', async () => {
  const { world, a, b, c, begin, end } = await shop(10)
  const regions = [a, b].toSorted()
  for (const { ownership } of [0, 1, 2].map((at) => world.server(at))) {
    const mutate = ownership.mutate.bind(ownership)
    vi.spyOn(ownership, 'mutate').mockImplementation(async (operation, command, ...rest) => {
      if (command.kind === 'set-residency')
        await mutate(
          world.operation(),
          { kind: 'set-residency', keyspace, key: keyOfText('FR'), regions },
          world.signal,
        )
      return mutate(operation, command, ...rest)
    })
  }
  expect(await end(await begin([{ tenant: 'FR', residency: [a, b, c] }]))).toContain('its rule was changed meanwhile')
  expect(world.ranges[1]?.residency).toEqual(regions)
})
