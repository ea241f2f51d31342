import { setImmediate as turn } from 'node:timers/promises'
import { SnapshotHash } from '@meridian/feed'
import type { FeedSignatures, Snapshot } from '@meridian/feed'
import { unlessAborted } from '@meridian/loop'
import { compressRecords, toWirePosition, toWireRecord } from '@meridian/protocol'
import type { GetSnapshotResponse, WireRecord } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'

/** Bytes of records in one chunk. They are hashed and compressed in one turn of the event loop. */
const CHUNK_BYTES = 256 * 1024
/** Routers that get one stream at once. If all shared the link, none would be done in time. */
export const READERS_MAX = 32
const WAITING_MAX = 4096

interface Chunk {
  readonly records: WireRecord[]
  readonly isLast: boolean
  compressed?: Buffer
}

/** A snapshot as it is sent. The first reader that needs a chunk makes it for all. */
class Chunks {
  readonly digest: string
  readonly hash = new SnapshotHash()
  readonly #left: MapIterator<[string, Uint8Array]>
  readonly #made: Chunk[] = []

  constructor({ digest, records }: Snapshot) {
    this.digest = digest
    this.#left = records.entries()
  }

  /** Readers ask in order. */
  at(index: number): Chunk {
    return (this.#made[index] ??= this.#next())
  }

  #next(): Chunk {
    const records: WireRecord[] = []
    let bytes = 0
    for (const [key, value] of this.#left) {
      records.push(toWireRecord(key, value))
      this.hash.add(key, value)
      bytes += key.length + value.length
      if (bytes >= CHUNK_BYTES) return { records, isLast: false }
    }
    return { records, isLast: true }
  }
}

interface Pinned extends Pick<Snapshot, 'stream' | 'position'> {
  readonly chunks: Chunks
  /** How many requests had come when it was taken. */
  readonly requests: number
}

/**
 * Sends the snapshots of one stream, from memory. Requests that wait at the same time get the same snapshot, and so do all
 * requests while no record changes. No request gets one that is older than itself: its router would miss the updates between.
 */
export class SnapshotSender {
  readonly #take: () => Snapshot
  readonly #waiting = new Set<() => void>()
  #readers = 0
  #requests = 0
  #pinned: Pinned | undefined

  constructor(take: () => Snapshot) {
    this.#take = take
  }

  /** @throws MeridianError OVERLOADED */
  async *send(
    readsZstd: boolean,
    signatures: FeedSignatures | undefined,
    signal: AbortSignal,
  ): AsyncGenerator<GetSnapshotResponse> {
    const request = ++this.#requests
    using _ = await this.#admit(signal)
    const { stream, chunks, position: at } = this.#pin(request)
    const position = toWirePosition(at)
    for (let index = 0; ; index += 1) {
      const chunk = chunks.at(index)
      const { records, isLast } = chunk
      if (isLast) {
        // The digest comes last, so that a receiver can recognise an incomplete stream.
        yield {
          position,
          records,
          digest: chunks.digest,
          signed: signatures?.signSnapshot(stream, chunks.hash.end(at)),
        }
        return
      }
      const body = readsZstd
        ? { records: [], compressed: (chunk.compressed ??= compressRecords(records)) }
        : { records }
      yield { position, ...body, digest: '', signed: undefined }
      await turn()
    }
  }

  #pin(request: number): Pinned {
    const before = this.#pinned
    if (before !== undefined && before.requests >= request) return before
    const snapshot = this.#take()
    const { stream, position, digest } = snapshot
    const chunks = before?.chunks.digest === digest ? before.chunks : new Chunks(snapshot)
    return (this.#pinned = { stream, chunks, position, requests: this.#requests })
  }

  /** Waits for a place among the readers. Disposal gives it to the next request. */
  async #admit(signal: AbortSignal): Promise<Disposable> {
    const leave = (): void => {
      const [next] = this.#waiting
      if (next !== undefined && this.#waiting.delete(next)) next()
      else this.#readers -= 1
    }
    if (this.#waiting.size >= WAITING_MAX)
      throw new MeridianError('OVERLOADED', `${WAITING_MAX} routers wait for a snapshot already`)
    if (this.#readers < READERS_MAX) this.#readers += 1
    else {
      const { promise, resolve } = Promise.withResolvers<void>()
      this.#waiting.add(resolve)
      await unlessAborted(promise, signal).catch((error: unknown) => {
        if (!this.#waiting.delete(resolve)) leave()
        throw error
      })
    }
    return { [Symbol.dispose]: leave }
  }
}
