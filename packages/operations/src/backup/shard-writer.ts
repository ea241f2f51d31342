import type { MeridianClient } from '@meridian/client'
import { decodeSession, NODE_LIMITS } from '@meridian/data-node'
import type { Clock } from '@meridian/loop'
import { DataServiceDefinition, ShardPart, toWireToken } from '@meridian/protocol'
import type { FetchStateResponse, Item } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { isMeridianError, keyOfBytes, MeridianError } from '@meridian/topology'
import type { Key, RangeDescriptor } from '@meridian/topology'
import { Lanes } from './lanes.ts'
import { readPart } from './part.ts'
import type { BackupFiles, Part } from './part.ts'

const CALL_MS_MAX = 15_000
const AGAIN_AFTER_MS = 250
/** Parts of states, about 1 MB each, that are written at the same time per range. */
const STATES_AT_ONCE = 16

export interface ShardWriterOptions {
  readonly client: MeridianClient
  readonly clock: Clock
  /** How long to look for a leader of one shard, ms. */
  readonly patienceMs: number
  readonly signal: AbortSignal
}

/**
 * Writes the data of one range to the leaders of its new shards. The sessions go with it, so that a write that a client sends
 * again is not applied twice.
 *
 * @throws MeridianError of the last attempt when no leader accepts it in time
 */
export async function writeRange(
  options: ShardWriterOptions,
  files: BackupFiles,
  part: Part,
  range: Pick<RangeDescriptor, 'rangeId' | 'keyspace'>,
): Promise<void> {
  const begun = await beginnings(files, part)
  // Remembered sequences need a key in the log. They delete the first one of the shard, so they come before the values.
  const marks = new Lanes(STATES_AT_ONCE)
  for await (const { start, shardId, state } of completeStates(files, part, begun)) {
    await marks.add(shardId, async () => {
      for (const { session, state: window } of state.sessions) {
        const items: Item[] = []
        for (const { first, last } of decodeSession(session, window).runs)
          for (let sequence = first; sequence <= last; sequence += 1n)
            items.push({ sequence, key: start, value: undefined })
        await writeItems(options, range, start, session, items)
      }
    })
  }
  await marks.ended()
  const values = new Lanes(STATES_AT_ONCE)
  const sequences = new Map<string, bigint>()
  for await (const { start, shardId, state } of completeStates(files, part, begun)) {
    // Shards keep their ids within a range, and no other restore has ranges of this id.
    const session = `restore-${range.rangeId}:${shardId}`
    let last = sequences.get(shardId) ?? 0n
    const items = state.values.map(({ key, value }) => ({ sequence: ++last, key, value }))
    sequences.set(shardId, last)
    await values.add(shardId, async () => {
      await writeItems(options, range, start, session, items)
      for (const write of joinedWrites(state.entries))
        await writeItems(options, range, start, write.session, write.items)
    })
  }
  await values.ended()
}

interface Write {
  readonly session: string
  readonly items: Item[]
}

/** Each write costs a round trip to the leader. So successive entries of a session become one, in which no sequence repeats. */
export function joinedWrites(entries: readonly Write[]): Write[] {
  const writes: Write[] = []
  let highest = -1n
  // Barriers and trim marks have no session.
  for (const { session, items } of entries.filter((entry) => entry.session !== '' && entry.items.length > 0)) {
    const last = writes.at(-1)
    if (last?.session === session && items.every(({ sequence }) => sequence > highest)) last.items.push(...items)
    else writes.push({ session, items: [...items] })
    highest = items.reduce((most, { sequence }) => (sequence > most ? sequence : most), -1n)
  }
  return writes
}

/** The number of keys that a range has after it was restored. */
export async function countKeys(files: BackupFiles, part: Part): Promise<number> {
  const begun = await beginnings(files, part)
  /** Keys that the entries after a state write or delete, and whether they are there in the end. */
  const written = new Map<string, boolean>()
  const name = (key: Uint8Array): string => Buffer.from(key).toString('latin1')
  for await (const { state } of completeStates(files, part, begun))
    for (const { session, items } of state.entries)
      if (session !== '') for (const { key, value } of items) written.set(name(key), value !== undefined)
  let count = [...written.values()].filter(Boolean).length
  for await (const { state } of completeStates(files, part, begun))
    for (const { key } of state.values) if (!written.has(name(key))) count += 1
  return count
}

/** How many times the state of each shard begins in a part, by its first key: a cut or a merge changes its id. */
async function beginnings(files: BackupFiles, part: Part): Promise<ReadonlyMap<string, number>> {
  const begun = new Map<string, number>()
  for await (const { start, state } of readPart(files, part, ShardPart))
    if (state?.part === 0) begun.set(keyOfBytes(start), (begun.get(keyOfBytes(start)) ?? 0) + 1)
  return begun
}

/** The states of a part without those that were begun anew. */
async function* completeStates(
  files: BackupFiles,
  part: Part,
  begun: ReadonlyMap<string, number>,
): AsyncGenerator<Omit<ShardPart, 'state'> & { readonly state: FetchStateResponse }, void> {
  const ahead = new Map(begun)
  for await (const { shardId, state, start } of readPart(files, part, ShardPart)) {
    if (state === undefined) continue
    const left = (ahead.get(keyOfBytes(start)) ?? 0) - (state.part === 0 ? 1 : 0)
    ahead.set(keyOfBytes(start), left)
    if (left === 0) yield { shardId, state, start }
  }
}

async function writeItems(
  options: ShardWriterOptions,
  range: Pick<RangeDescriptor, 'rangeId' | 'keyspace'>,
  start: Uint8Array,
  session: string,
  items: readonly Item[],
): Promise<void> {
  let batch: Item[] = []
  let bytes = 0
  for (const item of items) {
    const size = item.key.length + (item.value?.length ?? 0)
    if (
      batch.length === NODE_LIMITS.itemsPerWriteMax ||
      (batch.length > 0 && bytes + size > NODE_LIMITS.writeBytesMax)
    ) {
      await writeBatch(options, range, keyOfBytes(start), session, batch)
      ;[batch, bytes] = [[], 0]
    }
    batch.push(item)
    bytes += size
  }
  if (batch.length > 0) await writeBatch(options, range, keyOfBytes(start), session, batch)
}

/** Sends the same items until a leader has stored them. It applies them once. */
async function writeBatch(
  { client, clock, patienceMs, signal }: ShardWriterOptions,
  { rangeId, keyspace }: Pick<RangeDescriptor, 'rangeId' | 'keyspace'>,
  start: Key,
  session: string,
  items: Item[],
): Promise<void> {
  for (const untilMs = clock.nowMs() + patienceMs; ;) {
    try {
      const found = client.router.route(keyspace, start)
      if (!found.ok || found.route.rangeId !== rangeId)
        throw new MeridianError('NO_ROUTE', `range ${rangeId} of ${keyspace} has no leader yet`)
      const { shardId, token, address } = found.route
      const request = { shardId, token: toWireToken(token), session, items }
      const node = clientOf(DataServiceDefinition, client.calls.pool.channel(address))
      const answer = await node.restore({ write: request }, { timeoutMs: CALL_MS_MAX, signal })
      const outcome = answer.write?.outcome
      if (outcome?.$case !== 'results')
        throw new MeridianError('UNAVAILABLE', `${address}: ${outcome?.value.message ?? 'no outcome'}`)
      const refused = outcome.value.items.find(({ code }) => code !== '')
      if (refused !== undefined)
        throw new Error(`item ${refused.sequence} of ${session} was refused by ${shardId}: ${refused.code}`)
      return
    } catch (error) {
      signal.throwIfAborted()
      if (!isMeridianError(error) || clock.nowMs() > untilMs) throw error
    }
    await clock.sleep(AGAIN_AFTER_MS, signal)
  }
}
