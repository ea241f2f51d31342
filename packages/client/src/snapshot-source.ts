import { SnapshotHash } from '@meridian/feed'
import type { FeedSignatures, Snapshot, SnapshotSource } from '@meridian/feed'
import { withTimeLimit } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { fromWirePosition, MapServiceDefinition, recordsOfChunk } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import { isMeridianError, MeridianError, START_POSITION } from '@meridian/topology'
import type { Position, StreamId } from '@meridian/topology'

/** A fetch that takes longer is cancelled, ms. */
const FETCH_MS_MAX = 15_000

/** Fetches snapshots from region servers, in the given order, until one answers. */
export class RpcSnapshotSource implements SnapshotSource {
  readonly #pool: ChannelPool
  readonly #servers: () => readonly string[]
  readonly #clock: Clock
  readonly #signatures: FeedSignatures | undefined

  /** @param signatures if given, a snapshot counts only if a region server has signed it */
  constructor(pool: ChannelPool, servers: () => readonly string[], clock: Clock, signatures?: FeedSignatures) {
    this.#pool = pool
    this.#servers = servers
    this.#clock = clock
    this.#signatures = signatures
  }

  async fetch(stream: StreamId, signal: AbortSignal): Promise<Snapshot> {
    return withTimeLimit(this.#clock, FETCH_MS_MAX, (bounded) => this.#fetchFromAny(stream, bounded, signal), signal)
  }

  async #fetchFromAny(stream: StreamId, bounded: AbortSignal, signal: AbortSignal): Promise<Snapshot> {
    const failures: string[] = []
    for (const server of this.#servers()) {
      try {
        return await this.#fetchFrom(server, stream, bounded)
      } catch (error) {
        if (signal.aborted || !isMeridianError(error) || error.code === 'FORBIDDEN') throw error
        failures.push(error.message)
      }
    }
    throw new MeridianError(
      'UNAVAILABLE',
      `no region server sent a snapshot of ${stream}: ${failures.join('; ') || 'no server is known'}`,
    )
  }

  async #fetchFrom(server: string, stream: StreamId, signal: AbortSignal): Promise<Snapshot> {
    const records = new Map<string, Uint8Array>()
    let position: Position = START_POSITION
    let digest = ''
    let signed = { signature: '', certificates: '' }
    const hash = new SnapshotHash()
    for await (const chunk of clientOf(MapServiceDefinition, this.#pool.channel(server)).getSnapshot(
      { stream, readsZstd: true },
      { signal },
    )) {
      if (chunk.position !== undefined) position = fromWirePosition(chunk.position)
      if (chunk.digest !== '') digest = chunk.digest
      signed = chunk.signed ?? signed
      for (const { key, value } of recordsOfChunk(chunk)) {
        if (value === undefined) continue
        records.set(key, value)
        if (this.#signatures !== undefined) hash.add(key, value)
      }
    }
    if (digest === '') throw new MeridianError('UNAVAILABLE', `${server}: the snapshot of ${stream} was cut short`)
    const complaint = this.#signatures?.snapshotComplaint(stream, hash.end(position), signed, Date.now())
    if (complaint !== undefined)
      throw new MeridianError('UNAVAILABLE', `${server}: the snapshot of ${stream} is refused: ${complaint}`)
    return { stream, position, records, digest }
  }
}
