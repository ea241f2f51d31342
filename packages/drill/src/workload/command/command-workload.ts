import { eventsOf } from '@meridian/history'
import type { Recorder } from '@meridian/history'
import { FinalState } from '@meridian/history/checkers'
import { aborted } from '@meridian/loop'
import { formatKey, keyOfBytes } from '@meridian/topology'
import { readOwnKeyspace } from '../final-reads.ts'
import { clientName, clientPlaces, recordLayout } from '../layout.ts'
import { createOwnRanges, keysOf } from '../own-ranges.ts'
import type { RegionPlace, Workload, WorkloadOptions } from '../workload.ts'
import { OperationLines } from './operation-line.ts'
import { UserProgram } from './user-program.ts'

/** The user's program, once for each client region. It runs from here on, because only its first line shows that it works. */
export async function openCommand(options: WorkloadOptions): Promise<Workload> {
  const { context, id, recorder, spec, seed } = options
  const { command = [] } = spec
  const ranges = await createOwnRanges(options)
  const layout = recordLayout(options, id, ranges)
  const prefixes = ranges.map(({ prefix }) => prefix)
  const lines = new OperationLines(recorder, id, prefixes)
  const places = clientPlaces(options)
  await using started = new AsyncDisposableStack()
  const programs = places.map((place) => {
    const env = {
      MERIDIAN_WORKLOAD_REGION: place.region,
      MERIDIAN_WORKLOAD_KEYSPACE: id,
      MERIDIAN_WORKLOAD_PREFIXES: prefixes.join(' '),
      MERIDIAN_WORKLOAD_RATE: String(spec.rate / places.length),
      MERIDIAN_WORKLOAD_SEED: String(seed),
      MERIDIAN_WORKLOAD_CONNECT: JSON.stringify(connectOptions(place)),
    }
    const name = `the workload's program ${command[0]} in ${place.region}`
    const onLine = (line: string): void => lines.record(clientName(id, place.region), line)
    return started.use(new UserProgram({ name, command, env, onLine, clock: context.clock }))
  })
  await Promise.race([Promise.all(programs.map(({ ready }) => ready)), aborted(context.signal)])
  context.signal.throwIfAborted()
  const broken = Promise.race(programs.map((program) => program.broken))
  broken.catch(() => {})
  const owned = started.move()
  return {
    layout,
    keysOf,
    broken,
    waiting: () => undefined,
    start: () => {},
    finish: async (signal) => {
      await Promise.all(programs.map((program) => program.stop()))
      const quarantine = await readOwnKeyspace({ ...options, context: { ...context, signal } })
      const items = quarantine?.flatMap(({ entries }) => entries.flatMap(({ entry }) => entry?.items ?? []))
      const keys = items?.map(({ key }) => formatKey(keyOfBytes(key)))
      if (keys !== undefined) recordQuarantinedKeys(recorder, keys)
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}

/** As `connect` of the client takes them. */
const connectOptions = ({ region, servers, nats, dialling: { tls, hosts, proxy } }: RegionPlace) => ({
  region,
  servers,
  nats,
  tls: tls?.folder,
  hosts,
  proxy,
})

/** The program does not tell its sessions, so its writes are found by their keys. One that is stored was sent again. */
export function recordQuarantinedKeys(recorder: Recorder, quarantined: readonly string[]): void {
  const keys = new Set(quarantined)
  const state = new FinalState(recorder.events)
  const entries = eventsOf(recorder.events, 'write')
    .filter((write) => write.status === 'ok' && keys.has(write.key) && state.row(write) === undefined)
    .map(({ session, sequence, index }) => ({ client: session, cseq: sequence, idx: index }))
  recorder.record({ kind: 'quarantine.report', shard: '', range: 0, gen: '0', entries })
}
