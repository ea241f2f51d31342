import { distributionOf, speedLine } from '@meridian/bench'
import type { SpeedLine } from '@meridian/bench'
import { systemClock, unlessAborted } from '@meridian/loop'
import { keyOfText, keyspaceName, operationId } from '@meridian/topology'
import type { LargeRegion } from './region.ts'

const ROUTERS = 100
const ROUNDS = 120
const WARM_UP_ROUNDS = 20
const KEYSPACE = keyspaceName('fan')
const SUBJECT = 'bench.bare'
/** About the size of the update for a split. */
const BYTES = 400

/** Commits splits, and publishes bare messages in turn. Each router has its own connection to NATS; all share this process. */
export async function fanOut(region: LargeRegion, signal: AbortSignal): Promise<SpeedLine[]> {
  await using open = new AsyncDisposableStack()
  const { control } = open.use(region.client())
  await control.createKeyspace(operationId('fan'), KEYSPACE, region.id, [])
  let [left, last] = [0, Promise.withResolvers<number>()]
  const arrived = (): void => void ((left -= 1) === 0 && last.resolve(performance.now()))
  for (let count = 0; count < ROUTERS; count += 1) {
    const bus = open.use(await region.openBus())
    const client = open.use(region.client({ bus }))
    await client.synced(signal)
    open.use(await bus.subscribe(SUBJECT, arrived))
    const { global } = client.router.map
    let ranges = 1
    client.router.subscribe(() => {
      for (; ranges < global.ranges.list(KEYSPACE).length; ranges += 1) arrived()
    })
  }
  /** From the end of `send` until the last router has the news, ms. */
  const tookMs = async (send: () => unknown): Promise<number> => {
    await systemClock.sleep(20, signal)
    ;[left, last] = [ROUTERS, Promise.withResolvers<number>()]
    await send()
    const sentMs = performance.now()
    return Math.max(0, (await unlessAborted(last.promise, signal)) - sentMs)
  }
  const [ours, bare]: [number[], number[]] = [[], []]
  for (let round = 0; round < ROUNDS; round += 1) {
    ours.push(await tookMs(() => control.split(operationId(`fan-${round}`), KEYSPACE, [keyOfText(String(round))])))
    bare.push(await tookMs(() => region.bus.publish(SUBJECT, Buffer.alloc(BYTES))))
  }
  const [oursMs = 0, bareMs = 0] = [ours, bare].map((all) => distributionOf(all.slice(WARM_UP_ROUNDS)).p50)
  const what = `commit acknowledged to applied in ${ROUTERS} routers, median`
  return [
    speedLine(what, 'ms', oursMs, { within: 1.5 }, ['bare NATS publish', bareMs]),
    speedLine(what, 'ms', oursMs, { most: 1.5 }),
  ]
}
