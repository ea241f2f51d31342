import { EventServiceDefinition, WebhookServiceDefinition } from '@meridian/protocol'
import type { ClusterEvent } from '@meridian/protocol'
import { EMPTY_KEY, keyspaceName, operationId } from '@meridian/topology'
import { expect, test } from 'vitest'
import { PROFILES } from './cluster/plan.ts'
import { SimCluster } from './cluster/sim-cluster.ts'
import { Processes } from './cluster/start.ts'
import { forgettableSignals } from './kernel/forgettable-signals.ts'

const nth = <T>(list: readonly T[], at: number): T => list[at] ?? expect.unreachable(`no item ${at}`)

test('a webhook hears of a dead node, and of the loss of the region that was delivering', async () => {
  using _ = forgettableSignals()
  const sim = new SimCluster(1, PROFILES.small)
  const processes = new Processes(sim)
  const got: ClusterEvent[] = []
  let [isUp, sender] = [true, '']
  processes.postWebhook =
    (life) =>
    async ({ body }) => {
      sender = life.process.name
      if (isUp) got.push(JSON.parse(body))
      return { status: isUp ? 200 : 503 }
    }
  processes.startAll()
  const clients = sim.plans.map((plan) => processes.startClient(plan, () => {}))
  const pass = (ms: number, done?: () => boolean) => sim.scheduler.run(sim.nowMs + ms, done)
  const answer = async <T>(call: () => Promise<T>): Promise<T> => {
    for (const untilMs = sim.nowMs + 90_000; ; await pass(250)) {
      let ended = false
      const asked = call()
      asked.finally(() => (ended = true)).catch(String)
      await pass(60_000, () => ended)
      try {
        return await asked
      } catch (error) {
        if (sim.nowMs > untilMs) throw error
      }
    }
  }
  const heard = async (type: string) => {
    await pass(90_000, () => got.some((event) => event.type === type))
    return got.find((event) => event.type === type)?.data
  }
  const { calls, control } = nth(clients, 0)
  const flags = { allowHttp: false, skipPending: false, validateOnly: false }
  const webhook = { name: 'pager', url: 'http://127.0.0.1:1', types: [], secret: '', operation: 'set', ...flags }
  await answer(() => calls.of(WebhookServiceDefinition).setWebhook(webhook))
  await answer(() => calls.of(WebhookServiceDefinition).testWebhook({ name: 'pager' }))
  got.length = 0
  await pass(5000)
  for (const [at, { region }] of sim.plans.entries()) {
    const [keyspace, standby] = [keyspaceName(`k${at}`), nth(sim.plans, (at + 1) % 3).region]
    await answer(() => control.createKeyspace(operationId(`create-${at}`), keyspace, region, [standby]))
    await answer(() => control.open(operationId(`open-${at}`), keyspace, [{ start: EMPTY_KEY, shardBounds: [] }]))
  }
  await pass(8000)
  const node = nth(nth(sim.plans, 2).nodes, 0)
  processes.kill(node)
  expect(await heard('node.dead')).toMatchObject({ region: nth(sim.plans, 2).region, nodes: [node] })
  isUp = false
  processes.start(node)
  await pass(5000)

  const at = sim.plans.findIndex(({ servers }) => servers.includes(sender))
  const { region, servers, nodes } = nth(sim.plans, at)
  for (const name of [...servers, ...nodes]) processes.kill(name)
  isUp = true
  expect(await heard('node.returned')).toMatchObject({ nodes: [node] })
  expect(await heard('takeover.ended')).toMatchObject({ region, phase: 'done', count: 1, left: 0 })
  expect(await heard('region.lost')).toMatchObject({ region })
  expect(await heard('owner.changed')).toMatchObject({
    from: region,
    kind: 'takeover',
    ranges: [{ keyspace: `k${at}` }],
  })
  for (const name of [...servers, ...nodes]) processes.start(name)
  expect(await heard('region.returned')).toMatchObject({ region })
  await pass(10_000)
  expect(got.map(({ type }) => type)).toContain('leader.changed')
  expect(got.filter(({ type }) => type.startsWith('region.'))).toHaveLength(2)
  for (const client of clients) {
    const list = { types: [], pageSize: 0, pageToken: '' }
    const { events } = await answer(() => client.calls.of(EventServiceDefinition).listEvents(list))
    expect(events.toReversed()).toEqual(got)
  }
}, 120_000)
