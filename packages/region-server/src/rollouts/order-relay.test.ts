import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { aborted, LinkedAbort, silentLogger, systemClock } from '@meridian/loop'
import { TargetServiceDefinition } from '@meridian/protocol'
import { ChannelPool, clientOf, serve } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'
import { expect, it, vi } from 'vitest'
import { OrderRelay } from './order-relay.ts'
import { RelayedOrders } from './relayed-orders.ts'
import { rolloutServices } from './services.ts'
import type { RolloutParts } from './start-rollout.ts'
import type { Watcher } from './target-board.ts'

const SOON = { timeout: 30_000 }
const MANY = Array.from({ length: 300 }, (_, at) => `m${at}`)

/** A controller, and the server to which the nodes `n1` and `n2` are connected. */
async function region(open: AsyncDisposableStack, { isLarge = true, isOlder = false } = {}) {
  const pool = open.use(new ChannelPool())
  const [connected, reported, term] = [new Set<string>(), [] as string[], new AbortController()]
  const board = {
    async *watch({ id }: Watcher, signal: AbortSignal) {
      using end = new LinkedAbort(signal, term.signal)
      connected.add(id)
      yield { session: `of ${id}`, region: 'eu', orders: [], unconfirmed: false }
      await aborted(end.signal)
      connected.delete(id)
      end.signal.throwIfAborted()
    },
    report: ({ id }: Watcher, session: string) => {
      if (session !== `of ${id}`) throw new MeridianError('SESSION_EXPIRED', 'no such stream')
      reported.push(id)
    },
  }
  const start = async (controllerAddress?: string) => {
    const parts = {
      isLarge: () => isLarge,
      controller: { controllerAddress },
      regionView: { nodes: new Set(['n1', 'n2', ...MANY]) },
      rollouts: {
        board: controllerAddress === undefined ? board : undefined,
        relay: new OrderRelay({ pool, clock: systemClock }),
        relayed: new RelayedOrders(systemClock),
      },
    } as unknown as RolloutParts
    const services = rolloutServices(() => parts).filter(
      ({ definition }) => !isOlder || definition === TargetServiceDefinition,
    )
    return open.use(await serve({ listen: '127.0.0.1:0', services, log: silentLogger, drainMs: 0 }))
  }
  const controller = await start()
  const home = await start(controller.address)
  const client = clientOf(TargetServiceDefinition, pool.channel(home.address))
  const watch = (nodeId: string, signal = new AbortController().signal) =>
    client.watchOrders({ nodeId, application: '', kinds: [], subjects: [] }, { signal })[Symbol.asyncIterator]()
  const report = (nodeId: string, session: string) =>
    client.sendReports({ nodeId, application: '', session, reports: [], leaving: false }, { timeoutMs: 30_000 })
  return { controller, home, connected, reported, term, watch, report }
}

it('nodes get their orders and report through their own server, and count as connected only while they are', async () => {
  await using open = new AsyncDisposableStack()
  const { home, connected, reported, watch, report } = await region(open)
  const first = new AbortController()
  expect((await watch('n1', first.signal).next()).value).toMatchObject({ session: 'of n1' })
  expect((await watch('n2').next()).value).toMatchObject({ session: 'of n2' })
  await expect(watch('n3').next()).rejects.toMatchObject({ code: 'NODE_UNKNOWN' })
  await report('n2', 'of n2')
  await expect(report('n2', 'of n1')).rejects.toMatchObject({ code: 'SESSION_EXPIRED' })
  expect(reported).toEqual(['n2'])
  first.abort()
  await expect.poll(() => [...connected], SOON).toEqual(['n2'])
  await home[Symbol.asyncDispose]()
  await expect.poll(() => connected.size, SOON).toBe(0)
})

it('the streams of many nodes begin and end with few calls to the controller', async () => {
  await using open = new AsyncDisposableStack()
  const { connected, watch } = await region(open)
  await watch('n1').next()
  let calls = 0
  const count = ({ headers }) => void (calls += Number(headers[':path'].includes('OrderRelayService')))
  subscribe('http2.client.stream.created', count)
  open.defer(() => void unsubscribe('http2.client.stream.created', count))
  const cuts = MANY.map(() => new AbortController())
  await Promise.all(MANY.map((id, at) => watch(id, cuts[at].signal).next()))
  expect(connected.size).toBe(301)
  for (const cut of cuts) cut.abort()
  await expect.poll(() => [...connected], SOON).toEqual(['n1'])
  expect(calls).toBeGreaterThan(1)
  expect(calls).toBeLessThan(MANY.length / 2)
})

it('a change that the controller does not answer is repeated, and ends no stream', async () => {
  await using open = new AsyncDisposableStack()
  const { connected, watch } = await region(open)
  await watch('n1').next()
  const opening = vi.spyOn(RelayedOrders.prototype, 'open').mockImplementationOnce(() => {
    throw new MeridianError('OUTCOME_UNKNOWN', 'too late')
  })
  open.defer(() => opening.mockRestore())
  await watch('n2').next()
  expect([opening.mock.calls.length, [...connected]]).toEqual([2, ['n1', 'n2']])
})

it.each(['ends its term', 'stops'])(
  'if the controller %s, the streams end, and name no server to go to',
  async (what) => {
    await using open = new AsyncDisposableStack()
    const { controller, term, watch } = await region(open)
    const orders = watch('n1')
    await orders.next()
    if (what === 'stops') await controller[Symbol.asyncDispose]()
    else term.abort(new MeridianError('NOT_CONTROLLER', 'no longer'))
    await expect(orders.next()).rejects.toSatisfy(
      ({ code, details }: MeridianError) => code === 'NOT_CONTROLLER' && details['controller'] === undefined,
    )
  },
)

it.each([{ isLarge: false }, { isOlder: true }])('a node is sent to the controller if %j', async (shape) => {
  await using open = new AsyncDisposableStack()
  const { controller, watch } = await region(open, shape)
  await expect(watch('n1').next()).rejects.toMatchObject({
    code: 'NOT_CONTROLLER',
    details: { controller: controller.address },
  })
})
