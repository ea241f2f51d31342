import { systemClock, unlessAborted } from '@meridian/loop'
import { keyOfText, keyspaceName, operationId } from '@meridian/topology'
import { distributionOf } from '../distribution.ts'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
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
  let [arrivalsMs, all]: [number[], PromiseWithResolvers<void>] = [[], Promise.withResolvers()]
  const arrived = (): void => void (arrivalsMs.push(performance.now()) === ROUTERS && all.resolve())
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
  /** From the end of `send` until each router has the news, ms, in order. */
  const tookMs = async (send: () => unknown): Promise<number[]> => {
    await systemClock.sleep(20, signal)
    ;[arrivalsMs, all] = [[], Promise.withResolvers()]
    await send()
    const sentMs = performance.now()
    await unlessAborted(all.promise, signal)
    return arrivalsMs.map((atMs) => Math.max(0, atMs - sentMs))
  }
  const [ours, bare]: [number[][], number[][]] = [[], []]
  for (let round = 0; round < ROUNDS; round += 1) {
    ours.push(await tookMs(() => control.split(operationId(`fan-${round}`), KEYSPACE, [keyOfText(String(round))])))
    bare.push(await tookMs(() => region.bus.publish(SUBJECT, Buffer.alloc(BYTES))))
  }
  const medianMs = (rounds: readonly number[][], router: number): number =>
    distributionOf(rounds.slice(WARM_UP_ROUNDS).map((round) => round.at(router) ?? 0)).p50
  const [oursMs, bareMs] = [medianMs(ours, -1), medianMs(bare, -1)]
  const what = `commit acknowledged to applied in ${ROUTERS} routers, median`
  return [
    speedLine(what, 'ms', oursMs, undefined, ['bare NATS publish', bareMs]),
    speedLine(
      'commit acknowledged to applied in the first of these routers, median',
      'ms',
      medianMs(ours, 0),
      undefined,
      ['bare NATS publish', medianMs(bare, 0)],
    ),
  ]
}
