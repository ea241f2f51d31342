import { fileURLToPath } from 'node:url'
import { waitUntil } from '@meridian/drill/wait-until'
import { fetchAnyPort } from '@meridian/loop'
import { keyOfText, MeridianError } from '@meridian/topology'
import { startChild } from '../child.ts'
import { KEYSPACE, OutageWorld } from '../outage/outage-world.ts'
import type { OutageOptions } from '../outage/outage-world.ts'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { byCertificate, byWrk } from './load.ts'
import type { Answers } from './load.ts'

const BARE_SERVER = fileURLToPath(new URL('./bare-server.ts', import.meta.url))
const SHARDS = 100
const ROUNDS = 3
/** Not counted: the router gets its roles, and code is compiled while it runs. */
const WARM_UP_S = 1

/** Asks `meridian router`, with its default limits, and a server of Node that does nothing, in turns. */
export async function runRouter(options: OutageOptions & { readonly seconds: number }): Promise<SpeedLine[]> {
  const { basePort, binaries, signal, progress } = options
  if (options.insecure)
    throw new MeridianError('INVALID_ARGUMENT', 'it measures both TLS and plain text: leave --insecure out')
  await using world = await OutageWorld.open(options)
  const [home] = world.world.regions
  if (home?.tls === undefined) throw new Error('assertion: a cluster with TLS')
  const { tls } = home
  await world.createRanges(home.id, undefined, 1, SHARDS)

  await using started = new AsyncDisposableStack()
  let port = basePort
  const start = async (scheme: string, command: (port: string) => readonly string[]): Promise<URL> => {
    port -= 1
    started.use(await startChild([binaries.node, ...command(String(port))], /serving/, signal))
    return new URL(`${scheme}://127.0.0.1:${port}/v1/route/${KEYSPACE}/key`)
  }
  const router = [binaries.main, '--data', world.world.dataDir, 'router', '--listen']
  const secure = await start('https', (at) => [...router, `127.0.0.1:${at}`])
  const plain = await start('http', (at) => [...router, `127.0.0.1:${at}`, '--insecure'])
  await waitUntil(options, 'a leader', () => world.client(home.id).router.route(KEYSPACE, keyOfText('key')).ok)
  await waitUntil(options, 'a route', async () => (await fetchAnyPort(plain.href, { signal })).ok)
  const bytes = String((await (await fetchAnyPort(plain.href, { signal })).text()).length)
  const bareSecure = await start('https', (at) => [BARE_SERVER, at, bytes, tls.folder])
  const barePlain = await start('http', (at) => [BARE_SERVER, at, bytes])

  const loads = {
    secure: (seconds: number) => byCertificate(secure, seconds, tls, signal),
    bareSecure: (seconds: number) => byCertificate(bareSecure, seconds, tls, signal),
    bareSecureByWrk: (seconds: number) => byWrk(bareSecure, seconds, signal),
    plain: (seconds: number) => byWrk(plain, seconds, signal),
    barePlain: (seconds: number) => byWrk(barePlain, seconds, signal),
  }
  const runs: (Answers & { readonly name: string })[] = []
  for (let round = 0; round <= ROUNDS; round += 1) {
    progress(round === 0 ? 'warming up' : `round ${round} of ${ROUNDS}`)
    for (const [name, load] of Object.entries(loads)) {
      const answers = await load(round === 0 ? WARM_UP_S : options.seconds)
      if (round > 0 && answers !== undefined) runs.push({ name, ...answers })
    }
  }
  const rateOf = (of: keyof typeof loads): number | undefined =>
    runs.flatMap(({ name, perS }) => (name === of ? perS : [])).toSorted((a, b) => a - b)[ROUNDS >> 1]
  const compared = (what: string, our: keyof typeof loads, peer: string, their: keyof typeof loads): SpeedLine[] => {
    const [ours, theirs] = [rateOf(our), rateOf(their)]
    if (ours === undefined || theirs === undefined) return []
    return [speedLine(what, 'look-ups/s', ours, { atLeast: 0.5 }, [peer, theirs])]
  }
  const refused = runs.reduce((sum, each) => sum + each.refused, 0)
  return [
    ...compared('mTLS', 'secure', 'bare node:https', 'bareSecure'),
    ...compared('mTLS', 'secure', 'bare node:https by wrk', 'bareSecureByWrk'),
    ...compared('plain text by wrk', 'plain', 'bare node:http by wrk', 'barePlain'),
    speedLine('refused, as with 429', 'requests', refused, { most: 0 }),
  ]
}
