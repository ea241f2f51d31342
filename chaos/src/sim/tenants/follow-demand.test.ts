import { AdviceServiceDefinition, UsageServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { EMPTY_KEY, keyOfText } from '@meridian/topology'
import { expect, test, vi } from 'vitest'
import { addressOf, KEYSPACE as keyspace } from '../cluster/plan.ts'
import { TenantWorld } from './tenant-world.ts'

vi.setConfig({ testTimeout: 300_000 })

const REPORT_MS = 2000
const CALL = { timeoutMs: 10_000 }

test.each([1, 2])(
  'a tenant follows its clients, but not back, also after a restart of all servers (seed %d)',
  async (seed) => {
    // The two hours of counts that the policy needs are 72 s.
    const world = await new TenantWorld(seed, { measureEveryMs: 100 }).open()
    const regions = [0, 1, 2].map((at) => world.region(at))
    const [a, , c] = regions
    const servers = world.sim.plans.flatMap((plan) => plan.servers)
    const channel = (name = servers[0] ?? '') => world.server().pool.channel(addressOf(name))
    const owner = (): string => world.server().ownership.lookupLocal(keyspace, keyOfText('FR')).owner
    let sequence = 0
    /** Plays the proxies of all regions. */
    const clientsIn = async (busy: string | undefined, ms: number): Promise<void> => {
      for (const untilMs = world.sim.nowMs + ms; world.sim.nowMs < untilMs; await world.pass(REPORT_MS)) {
        sequence += 1
        for (const { region, servers: own } of world.sim.plans) {
          const rows =
            region === busy ? [{ tenant: 'FR', owner: owner(), counts: [20, 20], isRest: false, estimated: false }] : []
          const report = {
            keyspace,
            proxy: 'p',
            run: 'r',
            sequence,
            fromAgoMs: REPORT_MS,
            toAgoMs: 0,
            rows,
            proxies: 1,
          }
          for (const name of own)
            clientOf(UsageServiceDefinition, channel(name))
              .reportUsage(report, CALL)
              .catch(() => {})
        }
      }
    }
    const request = { keyspace, byPolicy: true, sinceMs: 0, limit: 0, room: [], ignoreGaps: false }
    const stays = async () =>
      (await world.finish(clientOf(AdviceServiceDefinition, channel()).adviseTenants(request, CALL))).stays

    await clientsIn(c, 90_000)
    expect(await stays()).toMatchObject([
      { tenant: 'FR', owner: a, best: c, why: expect.stringContaining('its policy') },
    ])
    await world.finish(
      world.mutate({ kind: 'set-replication', keyspace, starts: [EMPTY_KEY], policy: { demandRegions: regions } }),
    )
    await clientsIn(c, 30_000)
    expect(owner()).toBe(c)
    expect([...world.server().globalView.jobs.values()]).toMatchObject([
      { phase: 'done', requester: 'the policy follow-demand' },
    ])

    for (const name of servers) world.processes.kill(name)
    for (const name of servers) world.processes.start(name)
    await clientsIn(undefined, 30_000)
    await clientsIn(a, 120_000)
    expect(await stays()).toMatchObject([
      { owner: c, best: a, why: expect.stringContaining('only a person moves it back') },
    ])

    // The control: nothing but the record keeps it there.
    const forget = { guards: [], operations: [{ kind: 'delete', key: `/followed/${keyspace}` } as const] }
    await world.finish(world.server().globalStore.txn(forget, world.signal))
    await clientsIn(a, 30_000)
    expect(owner()).toBe(a)
  },
)
