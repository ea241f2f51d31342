import { once } from 'node:events'
import { connect } from 'node:http2'
import type { ClientHttp2Session } from 'node:http2'
import { aborted, silentLogger } from '@meridian/loop'
import { SendReportsResponse, TargetServiceDefinition, WatchOrdersResponse } from '@meridian/protocol'
import { implement, methodPath, serve } from '@meridian/rpc'
import type { MethodDefinition } from '@meridian/rpc'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { GRPC_CONTENT, LOOPBACK } from './light-connection.ts'

const { sendReports, watchOrders } = TargetServiceDefinition.methods
const EMPTY_FRAME = Buffer.alloc(5)
/** The first ones compile the code, and collect the garbage of what came before. So the cheapest counts. */
const ROUNDS = 12
const CALLS = 1000
const AT_ONCE = 100
const STREAMS_PER_CONNECTION = 500

/** The CPU time of an empty call to a server in this thread, with the caller's share, alone and beside so many open streams. */
export async function callBesideStreams(streams: number): Promise<SpeedLine> {
  await using open = new AsyncDisposableStack()
  const service = implement(TargetServiceDefinition, {
    sendReports: () => Promise.resolve(SendReportsResponse.decode(new Uint8Array())),
    watchOrders: async function* (_, { signal }) {
      yield WatchOrdersResponse.decode(new Uint8Array())
      await aborted(signal)
    },
  })
  const { address } = open.use(
    await serve({ listen: `${LOOPBACK}:0`, services: [service], log: silentLogger, drainMs: 0 }),
  )
  const dial = (): ClientHttp2Session =>
    open.adopt(
      connect(`http://${address}`).on('error', () => {}),
      (each) => each.destroy(),
    )
  const callAll = (session: ClientHttp2Session, method: MethodDefinition, length: number): Promise<unknown> => {
    const headers = {
      ':method': 'POST',
      ':path': methodPath(TargetServiceDefinition, method),
      ...GRPC_CONTENT,
      te: 'trailers',
    }
    const call = (): Promise<unknown> =>
      once(
        session
          .request(headers)
          .on('error', () => {})
          .end(EMPTY_FRAME),
        'data',
      )
    return Promise.all(Array.from({ length }, call))
  }
  const caller = dial()
  const costUs = async (): Promise<number> => {
    let least = Infinity
    for (let round = 0; round < ROUNDS; round += 1) {
      const before = process.threadCpuUsage()
      for (let done = 0; done < CALLS; done += AT_ONCE) await callAll(caller, sendReports, AT_ONCE)
      const { user, system } = process.threadCpuUsage(before)
      least = Math.min(least, (user + system) / CALLS)
    }
    return least
  }
  const beforeUs = await costUs()
  const holders = Array.from({ length: Math.ceil(streams / STREAMS_PER_CONNECTION) }, dial)
  for (const [at, holder] of holders.entries())
    await callAll(holder, watchOrders, Math.min(streams - at * STREAMS_PER_CONNECTION, STREAMS_PER_CONNECTION))
  const besideUs = await costUs()
  // The code may have become faster since the first rounds.
  for (const holder of holders) holder.destroy()
  const aloneUs = Math.min(beforeUs, await costUs())
  const what = `CPU of a call beside ${figure(streams)} streams`
  return speedLine(what, 'µs', besideUs, { within: 1.2 }, ['without streams', aloneUs])
}
