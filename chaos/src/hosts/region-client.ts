import { setInterval } from 'node:timers/promises'
import { formatEvent, hostClock, Recorder } from '@meridian/history'
import { silentLogger, TlsIdentity } from '@meridian/loop'
import { limitConnects } from '@meridian/rpc'
import { keyspaceName } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { RecordedClient } from '@meridian/drill/workload/recorded-client'

const SYNC_MS_MAX = 60_000
const PRINT_EVERY_MS = 100

/** Command line argument (JSON) of a client of a region on another host. */
export interface RegionClientOptions {
  /** Name of this process in the history; unique in the run. */
  readonly name: string
  readonly region: string
  /** `host:port` of its servers, `nats://host:port` of its NATS server. */
  readonly servers: readonly string[]
  readonly nats: readonly string[]
  /** Folder with its certificate, if the region uses TLS. */
  readonly tls?: string
  /** Time between two writes to one range, ms. Default: 400. A short one measures gaps well, but costs much CPU. */
  readonly writePauseMs?: number
  readonly keyspace: string
  /** One key prefix per range. Each range has a key `<prefix>/first` that is written once and stays. */
  readonly prefixes: readonly string[]
  /** The regions in the order of the ranges that they own at first, with the `http://host:port` of their voters of G. */
  readonly voters: readonly { readonly region: string; readonly clientUrl: string }[]
}

export interface RegionClient {
  readonly options: RegionClientOptions
  readonly client: RecordedClient
  readonly recorder: Recorder
  readonly keyspace: KeyspaceName
  readonly tls: TlsIdentity | undefined
  /** Aborted by SIGTERM. */
  readonly signal: AbortSignal
}

/** Runs `work` with a client of the region, and writes its history to stdout line by line. */
export async function runRegionClient(work: (client: RegionClient) => Promise<void>): Promise<void> {
  limitConnects()
  // Only the test that starts this program writes the argument, so it is not checked.
  const options = JSON.parse(process.argv[2] ?? '') as RegionClientOptions
  const stopping = new AbortController()
  process.once('SIGTERM', () => stopping.abort(new Error('stopped')))
  await using recorder = new Recorder(hostClock, { proc: options.name, pinc: 1 })
  let printed = 0
  const print = (): void => {
    for (; printed < recorder.events.length; printed += 1) {
      const event = recorder.events[printed]
      if (event !== undefined) process.stdout.write(formatEvent(event))
    }
  }
  const tls = options.tls === undefined ? undefined : await TlsIdentity.open(options.tls, silentLogger)
  const place = { id: options.region, servers: options.servers, nats: options.nats, hosts: {}, proxy: '', tls }
  await using client = await RecordedClient.open(place, options.name, recorder, AbortSignal.timeout(SYNC_MS_MAX))
  const ended = new AbortController()
  const printing = (async () => {
    for await (const _ of setInterval(PRINT_EVERY_MS, undefined, { signal: ended.signal })) print()
  })().catch(() => {})
  try {
    const keyspace = keyspaceName(options.keyspace)
    await work({ options, client, recorder, keyspace, tls, signal: stopping.signal })
  } finally {
    ended.abort()
    await printing
    print()
  }
}
