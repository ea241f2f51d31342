import { crc32 } from 'node:zlib'
import { messageOf } from './errors.ts'
import { shardIdParts } from './ids.ts'
import type { NodeId } from './ids.ts'
import type { Key } from './key.ts'
import { PackedPage } from './packed-page.ts'
import {
  CHECKSUM_BYTES,
  EXTENSION_KEPT,
  FLAG_ASSIGNED,
  FLAG_CUT,
  FLAG_ID,
  FLAG_JOINING,
  FLAG_JOINT,
  PAGE_FLAG_FROZEN,
  PAGE_FLAG_STANDBY,
  VERSION,
} from './page-format.ts'
import { nodesOfShard, pageComplaint } from './page.ts'
import type { Page, ReplicaChange, Shard } from './page.ts'

/** A plan asks for the size of a page, and its transaction for the bytes. */
const encoded = new WeakMap<Page, Uint8Array>()

/** @returns bytes that must not be changed @throws Error if the page is invalid */
export const encodePage = (page: Page): Uint8Array => encoded.getOrInsertComputed(page, bytesOf)

function bytesOf(page: Page): Uint8Array {
  const complaint = pageComplaint(page)
  if (complaint !== undefined) throw new Error(`page of range ${page.rangeId} is invalid: ${complaint}`)
  const places = new Map<NodeId, number>()
  for (const shard of page.shards) {
    for (const node of nodesOfShard(shard)) if (!places.has(node)) places.set(node, places.size)
  }

  const out = new Writer()
  out.number(VERSION)
  out.number(page.rangeId)
  out.text(page.keyspace)
  out.number((page.role === 'standby' ? PAGE_FLAG_STANDBY : 0) | (page.freeze === undefined ? 0 : PAGE_FLAG_FROZEN))
  out.counter(page.generation)
  if (page.freeze !== undefined) {
    out.text(page.freeze.operation)
    out.counter(page.freeze.revision)
  }
  out.text(page.start)
  out.text(page.end)
  out.number(page.nextOrdinal)
  out.number(places.size)
  for (const node of places.keys()) out.text(node)
  out.number(page.shards.length)

  let previousStart: Key | undefined
  let expected = { range: page.rangeId, ordinal: 0 }
  for (const shard of page.shards) {
    const id = shardIdParts(shard.shardId)
    const follows = id.range === expected.range && id.ordinal === expected.ordinal
    const { origin } = shard
    const flags = (shard.status === 'assigned' ? FLAG_ASSIGNED : 0) | (follows ? 0 : FLAG_ID) | flagOf(shard.change)
    out.number(flags | (origin === undefined ? 0 : FLAG_CUT))
    if (!follows) {
      out.number(id.range)
      out.number(id.ordinal)
    }
    if (previousStart !== undefined) {
      const shared = sharedLength(previousStart, shard.start)
      out.number(shared)
      out.text(shard.start.slice(shared))
    }
    out.counter(shard.epoch)
    out.number(shard.replicas.length)
    for (const node of shard.replicas) out.number(places.get(node) ?? 0)
    if (shard.status === 'assigned') {
      out.number(shard.replicas.indexOf(shard.leader))
      out.counter(shard.leaderNodeEpoch)
    }
    if (origin !== undefined) {
      const { range, ordinal } = shardIdParts(origin)
      out.number(range)
      out.number(ordinal)
    }
    if (shard.change?.kind === 'joining') out.number(places.get(shard.change.node) ?? 0)
    if (shard.change?.kind === 'joint') {
      out.number(shard.change.prior.length)
      for (const node of shard.change.prior) out.number(places.get(node) ?? 0)
    }
    previousStart = shard.start
    expected = { range: id.range, ordinal: id.ordinal + 1 }
  }
  for (const { number, bytes } of page.extensions ?? []) {
    out.number(EXTENSION_KEPT)
    out.number(number)
    out.bytes(bytes)
  }
  return out.finish()
}

/** @throws Error that names the page, if the bytes are damaged, of another version, or not a valid page */
export function decodePage(bytes: Uint8Array): Page {
  const packed = new PackedPage(bytes)
  try {
    const page = { ...packed.header(), shards: packed.shards() }
    const complaint = pageComplaint(page)
    if (complaint !== undefined) throw new Error(complaint)
    return page
  } catch (cause) {
    throw new Error(`stored page of range ${packed.rangeId} does not decode: ${messageOf(cause)}`, { cause })
  }
}

/**
 * A page that stays packed, for those who hold all pages of a region. `shardAt`, `shardCount`, `shardEnd` and `shardIndexOf` read
 * the bytes. `shards` unpacks them all, which takes up to a millisecond, and keeps them only while somebody uses them.
 */
export function pageOfPacked(packed: PackedPage): Page {
  let unpacked: WeakRef<readonly Shard[]> | undefined
  const page = {
    ...packed.header(),
    get shards(): readonly Shard[] {
      let shards = unpacked?.deref()
      if (shards === undefined) unpacked = new WeakRef((shards = packed.shards()))
      return shards
    },
  }
  return Object.defineProperty(page, 'packed', { value: packed })
}

function flagOf(change: ReplicaChange | undefined): number {
  if (change === undefined) return 0
  return change.kind === 'joining' ? FLAG_JOINING : FLAG_JOINT
}

function sharedLength(a: string, b: string): number {
  const most = Math.min(a.length, b.length)
  let length = 0
  while (length < most && a.charCodeAt(length) === b.charCodeAt(length)) length += 1
  return length
}

const WRITER_BYTES_INITIAL = 4096
const VARINT_BYTES_MAX = 10

class Writer {
  #buffer = Buffer.allocUnsafe(WRITER_BYTES_INITIAL)
  #length = 0

  number(value: number): void {
    this.#reserve(VARINT_BYTES_MAX)
    let rest = value
    while (rest >= 0x80) {
      this.#buffer[this.#length++] = (rest % 0x80) | 0x80
      rest = Math.floor(rest / 0x80)
    }
    this.#buffer[this.#length++] = rest
  }

  counter(value: bigint): void {
    if (value <= BigInt(Number.MAX_SAFE_INTEGER)) {
      this.number(Number(value))
      return
    }
    this.#reserve(VARINT_BYTES_MAX)
    let rest = value
    while (rest >= 0x80n) {
      this.#buffer[this.#length++] = Number(rest & 0x7fn) | 0x80
      rest >>= 7n
    }
    this.#buffer[this.#length++] = Number(rest)
  }

  /** One byte per character: a key, or an ASCII name. */
  text(value: string): void {
    this.number(value.length)
    this.#reserve(value.length)
    this.#length += this.#buffer.write(value, this.#length, 'latin1')
  }

  bytes(value: Uint8Array): void {
    this.number(value.length)
    this.#reserve(value.length)
    this.#buffer.set(value, this.#length)
    this.#length += value.length
  }

  finish(): Uint8Array {
    this.#reserve(CHECKSUM_BYTES)
    const sum = crc32(this.#buffer.subarray(0, this.#length))
    this.#length = this.#buffer.writeUInt32BE(sum, this.#length)
    return new Uint8Array(this.#buffer.subarray(0, this.#length))
  }

  #reserve(bytes: number): void {
    if (this.#length + bytes <= this.#buffer.length) return
    const larger = Buffer.allocUnsafe(Math.max(this.#buffer.length * 2, this.#length + bytes))
    this.#buffer.copy(larger, 0, 0, this.#length)
    this.#buffer = larger
  }
}
