import { quarantineIn } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import { pollUntil } from '@meridian/loop'
import { isMeridianError } from '@meridian/topology'
import { inAnyRegion } from './region-places.ts'
import { quarantineAt, recordRows } from './stored.ts'
import type { ShardQuarantine } from './stored.ts'
import type { WorkloadOptions } from './workload.ts'

export const QUARANTINE_WAIT_MS = 120_000
const ASK_EVERY_MS = 500

/** If the cluster does not let `read` finish, this says so. The claims that need it are unknown then. */
export async function ifReadable<T>(
  { terminal, signal }: CommandContext,
  what: string,
  read: () => Promise<T>,
): Promise<T | undefined> {
  try {
    return await read()
  } catch (error) {
    signal.throwIfAborted()
    if (!isMeridianError(error)) throw error
    terminal.note(`${what} could not be read: ${error.code}: ${error.message}`)
    return undefined
  }
}

/** Waits until every node has listed its lost writes of the keyspace. Undefined if that takes too long. */
export async function completeQuarantine(
  { context, places, quarantineWaitMs: limitMs = QUARANTINE_WAIT_MS }: WorkloadOptions,
  keyspace: string,
): Promise<ShardQuarantine[] | undefined> {
  const { clock, signal, terminal } = context
  return ifReadable(context, 'the quarantine', () =>
    inAnyRegion(context, places, async (client) => {
      const { map } = client.router
      const { shards, complete, silent, pending } = await pollUntil(
        () => quarantineIn(context, client, [...map.global.regions.keys()], keyspace),
        (seen) => seen.complete,
        {
          clock,
          signal,
          everyMs: ASK_EVERY_MS,
          limitMs,
          onWait: () => terminal.progress('waiting for the quarantine'),
        },
      )
      if (!complete) {
        const owing = new Set([...silent, ...pending].map(({ region, node }) => node ?? region))
        terminal.note(`the quarantine is not complete: no list of lost writes from ${[...owing].join(', ')}`)
        return undefined
      }
      const addresses = shards.flatMap(({ region, node }) => map.region(region).nodes.get(node)?.address ?? [])
      const ids = shards.map(({ shardId }) => shardId)
      return quarantineAt(client, addresses, ids, signal)
    }),
  )
}

/** Records the rows of the workload's own keyspace, and returns its quarantine. */
export async function readOwnKeyspace(options: WorkloadOptions): Promise<ShardQuarantine[] | undefined> {
  const { context, places, recorder, id } = options
  const quarantine = await completeQuarantine(options, id)
  await ifReadable(context, `keyspace ${id}`, () =>
    inAnyRegion(context, places, (client) => recordRows(recorder, client, id, { signal: context.signal })),
  )
  return quarantine
}
