import { crc32 } from 'node:zlib'
import { messageOf } from '../errors.ts'
import { getOrInsert } from '../get-or-insert.ts'
import { shardIdParts } from '../ids.ts'
import type { NodeId } from '../ids.ts'
import type { Key } from '../keys/key.ts'
import type { NodeRecord } from '../nodes/node-record.ts'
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
import type { Page, PageExtension, ReplicaChange, Shard } from './page.ts'
import { after, shortAt } from './stored-shard.ts'
import type { Epoch } from '../token.ts'

/** A plan asks for the size of a page, and its transaction for the bytes. */
const encoded = new WeakMap<Page, Uint8Array>()

/** @returns bytes that must not be changed @throws Error if the page is invalid */
export const encodePage = (page: Page): Uint8Array => getOrInsert(encoded, page, bytesOf)

const packings = new WeakMap<Page, PackedPage>()

/** The stored form of any page. @throws Error if the page is invalid */
export const packedOf = (page: Page): PackedPage =>
  page.packed ?? getOrInsert(packings, page, () => new PackedPage(encodePage(page)))

function bytesOf(page: Page): Uint8Array {
  if (page.packed !== undefined) return rewritten(page.packed, [])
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
  return out.finish(page.extensions ?? [])
}

/** A new token for the shard at `index` of a page. */
export interface LeaderChange {
  readonly index: number
  readonly epoch: Epoch
  /** A replica of the shard. Undefined: it has no leader. */
  readonly leader: Pick<NodeRecord, 'nodeId' | 'nodeEpoch'> | undefined
}

/**
 * The page with other leaders. The other shards are copied as bytes, so the cost depends mostly on the number of changes.
 *
 * @param changes in the order of their shards
 */
export function withLeaders(page: Page, changes: readonly LeaderChange[]): Page {
  if (changes.length === 0) return page
  const before = packedOf(page)
  const bytes = rewritten(before, changes)
  const changed = pageOfPacked(new PackedPage(bytes, before))
  encoded.set(changed, bytes)
  return changed
}

function rewritten(page: PackedPage, changes: readonly LeaderChange[]): Uint8Array {
  const { bytes } = page
  const out = new Writer(bytes.length + 2 * VARINT_BYTES_MAX * (changes.length + 1))
  let copied = 0
  for (const { index, epoch, leader } of changes) {
    const { flags, begin, epochAt, replicasAt, leaderAt, originAt } = page.stored(index)
    out.copy(bytes, copied, begin)
    out.number(leader === undefined ? flags & ~FLAG_ASSIGNED : flags | FLAG_ASSIGNED)
    out.copy(bytes, begin + 1, epochAt)
    out.counter(epoch)
    out.copy(bytes, replicasAt, leaderAt)
    copied = originAt
    if (leader === undefined) continue
    let place = 0
    let at = replicasAt + 1
    for (; at < leaderAt && page.node(shortAt(bytes, at)) !== leader.nodeId; at = after(bytes, at)) place += 1
    if (at === leaderAt || page.role === 'standby')
      throw new Error(
        `page of range ${page.rangeId} is invalid: ${leader.nodeId} cannot lead shard ${page.shardId(index)}`,
      )
    out.number(place)
    out.counter(leader.nodeEpoch)
  }
  out.copy(bytes, copied, page.beginOf(page.count))
  return out.finish(page.extensions())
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
  let only: readonly Shard[] | undefined
  let unpacked: WeakRef<readonly Shard[]> | undefined
  const page = {
    ...packed.header(),
    get shards(): readonly Shard[] {
      // One shard costs less than a weak reference to it.
      if (packed.count === 1) return (only ??= packed.shards())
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
const SAFE_MAX = BigInt(Number.MAX_SAFE_INTEGER)
/** Fewer bytes are copied faster one by one. */
const BULK_BYTES_MIN = 128

class Writer {
  #buffer: Buffer
  #length = 0

  constructor(bytes = WRITER_BYTES_INITIAL) {
    this.#buffer = Buffer.allocUnsafe(bytes)
  }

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
    if (value <= SAFE_MAX) {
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

  copy(source: Uint8Array, from: number, to: number): void {
    this.#reserve(to - from)
    const [buffer, offset] = [this.#buffer, this.#length - from]
    if (to - from >= BULK_BYTES_MIN) buffer.set(source.subarray(from, to), this.#length)
    else for (let at = from; at < to; at += 1) buffer[offset + at] = source[at] ?? 0
    this.#length += to - from
  }

  finish(extensions: readonly PageExtension[]): Uint8Array {
    for (const { number, bytes } of extensions) {
      this.number(EXTENSION_KEPT)
      this.number(number)
      this.number(bytes.length)
      this.copy(bytes, 0, bytes.length)
    }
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
