import { crc32 } from 'node:zlib'
import { messageOf } from './errors.ts'
import { keyspaceName, operationId, RANGE_ID_MAX, rangeId, SHARD_ORDINAL_MAX, shardId, shardIdParts } from './ids.ts'
import type { KeyspaceName, NodeId, RangeId, ShardId } from './ids.ts'
import { KeyTableWriter } from './key-table.ts'
import type { KeyTable } from './key-table.ts'
import { KEY_BYTES_MAX, keyBytes } from './key.ts'
import type { Key } from './key.ts'
import {
  CHECKSUM_BYTES,
  EXTENSION_DROPPED,
  EXTENSION_KEPT,
  FLAG_ASSIGNED,
  FLAG_CUT,
  FLAG_ID,
  FLAG_JOINING,
  FLAG_JOINT,
  NODES_MAX,
  PAGE_FLAG_FROZEN,
  PAGE_FLAG_STANDBY,
  VERSION,
} from './page-format.ts'
import { nodeNumber, numberedNode } from './node-numbers.ts'
import { PageInput } from './page-input.ts'
import { REPLICAS_MAX, SHARDS_PER_PAGE_MAX } from './page.ts'
import type { Freeze, Page, PageExtension, PageRole, ReplicaChange, Shard, ShardPlacement } from './page.ts'
import { epoch, generation, revision } from './token.ts'
import type { Epoch, Generation, NodeEpoch, Token } from './token.ts'

/** Used within one call, by all pages. */
const INPUT = new PageInput()
const NAMES = new PageInput()
const FLAGS = FLAG_ASSIGNED | FLAG_ID | FLAG_JOINING | FLAG_JOINT | FLAG_CUT

/**
 * A page that stays the bytes in which it is stored. Shards are read out of them when somebody asks. A shard takes a quarter of the
 * memory that its object would take (`meridian bench map`). A shard is named by its index.
 *
 * The constructor checks the checksum and finds every shard. Only `decodePage` checks that all of the page is valid: nobody stores an
 * invalid one.
 */
export class PackedPage {
  /**
   * The start of each shard, with its leader: 0 if it has none, or twice its place in `#nodes` plus 1. Once somebody has asked for it,
   * it is twice its number plus 2 instead, so that a look-up reads less.
   */
  readonly #starts: KeyTable
  readonly bytes: Uint8Array
  readonly rangeId: RangeId
  readonly keyspace: KeyspaceName
  readonly role: PageRole
  readonly generation: Generation
  readonly freeze: Freeze | undefined
  readonly start: Key
  readonly end: Key
  readonly nextOrdinal: number
  /** How many shards there are. */
  readonly count: number
  /** The number of each node; below 0, minus the place of its name: nobody has asked for it yet. */
  readonly #nodes: Int32Array
  /** 32 times the place of a shard's epoch, plus the flags; then where the last shard ends. */
  readonly #shards: Uint32Array
  /** Index, range and ordinal of each shard whose id does not follow from the one before it. */
  readonly #ids: number[] = []
  /** Where the first shard begins. */
  readonly #headerBytes: number
  #births: ReadonlySet<RangeId> | undefined

  /** @throws Error that names the page, if the bytes are damaged or of another version */
  constructor(bytes: Uint8Array) {
    const body = bytes.subarray(0, -CHECKSUM_BYTES)
    const sum = Buffer.from(bytes.subarray(body.length))
    if (sum.length !== CHECKSUM_BYTES || sum.readUInt32BE() !== crc32(body)) {
      throw new Error(`stored page of ${bytes.length} bytes does not decode: its checksum does not match`)
    }
    INPUT.open(body, 0)
    this.bytes = bytes
    let name = 'of an unknown range'
    try {
      const version = INPUT.number(255)
      if (version !== VERSION) throw new Error(`it is of version ${version}, and only version ${VERSION} is known here`)
      this.rangeId = rangeId(INPUT.number(RANGE_ID_MAX))
      name = `of range ${this.rangeId}`
      this.keyspace = keyspaceName(INPUT.text())
      const flags = INPUT.number(PAGE_FLAG_STANDBY | PAGE_FLAG_FROZEN)
      this.role = flags & PAGE_FLAG_STANDBY ? 'standby' : 'owner'
      this.generation = generation(INPUT.counter())
      this.freeze =
        flags & PAGE_FLAG_FROZEN
          ? { operation: operationId(INPUT.text()), revision: revision(INPUT.counter()) }
          : undefined
      this.start = INPUT.text()
      this.end = INPUT.text()
      this.nextOrdinal = INPUT.number(Number.MAX_SAFE_INTEGER)
      this.#nodes = new Int32Array(INPUT.number(NODES_MAX))
      for (const index of this.#nodes.keys()) {
        this.#nodes[index] = -INPUT.at
        INPUT.pass(KEY_BYTES_MAX)
      }
      const count = INPUT.number(SHARDS_PER_PAGE_MAX)
      if (count === 0) throw new Error('it has 0 shards')
      this.count = count
      this.#headerBytes = INPUT.at
      this.#shards = new Uint32Array(count + 1)
      this.#starts = this.#readShards()
      this.#extensions()
    } catch (cause) {
      throw new Error(`stored page ${name} does not decode: ${messageOf(cause)}`, { cause })
    }
  }

  /** Index of the shard that contains `key`, which must lie in the page's interval. Allocates nothing. */
  find(key: Key): number {
    return this.#starts.find(key)
  }

  /** The leader of a shard; undefined if it has none. */
  leader(index: number): NodeId | undefined {
    const number = this.leaderNumber(index)
    return number === undefined ? undefined : numberedNode(number)
  }

  /** The same, as `nodeNumber` tells it. */
  leaderNumber(index: number): number | undefined {
    const leader = this.#starts.number(index)
    if (leader === 0) return undefined
    if (leader % 2 === 0) return leader / 2 - 1
    const number = this.#nodeNumber((leader - 1) / 2)
    this.#starts.setNumber(index, 2 * number + 2)
    return number
  }

  token(index: number): Token {
    INPUT.open(this.bytes, this.#epochAt(index))
    return { generation: this.generation, epoch: epoch(INPUT.counter()) }
  }

  shardId(index: number): ShardId {
    const ids = this.#ids
    let known = ids.length - 3
    while (known >= 0 && (ids[known] ?? 0) > index) known -= 3
    if (known < 0) return shardId(this.rangeId, index)
    return shardId((ids[known + 1] ?? 0) as RangeId, (ids[known + 2] ?? 0) + index - (ids[known] ?? 0))
  }

  startOf(index: number): Key {
    return this.#starts.at(index)
  }

  endOf(index: number): Key {
    return index + 1 === this.count ? this.end : this.startOf(index + 1)
  }

  /** The ranges under whose ids shards of this page may have been created. */
  get birthRanges(): ReadonlySet<RangeId> {
    return (this.#births ??= new Set([this.rangeId, ...(this.#ids.filter((_, at) => at % 3 === 1) as RangeId[])]))
  }

  /** Undefined if the page does not have this shard. */
  indexOf(id: ShardId): number | undefined {
    const { range, ordinal } = shardIdParts(id)
    const runs = [0, this.rangeId, 0, ...this.#ids]
    for (let run = 0; run < runs.length; run += 3) {
      const first = at(runs, run)
      const index = first + ordinal - at(runs, run + 2)
      if (runs[run + 1] === range && index >= first && index < (runs[run + 3] ?? this.count))
        return this.shardId(index) === id ? index : undefined
    }
    return undefined
  }

  /**
   * The shards whose placement may differ from that in an older version of this page. Undefined if the two differ in
   * more: their header, their nodes, or which shards they have. It compares bytes and unpacks nothing.
   */
  changedSince(old: PackedPage): number[] | undefined {
    const isSame = (from: number, to: number, oldFrom: number, oldTo: number): boolean => {
      let same = to - from === oldTo - oldFrom
      for (let i = from; same && i < to; i += 1) same = this.bytes[i] === old.bytes[oldFrom + i - from]
      return same
    }
    if (!isSame(0, this.#headerBytes, 0, old.#headerBytes) || String(this.#ids) !== String(old.#ids)) return undefined
    const changed: number[] = []
    for (let index = 0; index < this.count; index += 1) {
      const otherFlags = ((this.#shards[index] ?? 0) ^ (old.#shards[index] ?? 0)) & FLAGS
      const next = index + 1
      if (otherFlags || !isSame(this.#epochAt(index), this.#epochAt(next), old.#epochAt(index), old.#epochAt(next)))
        changed.push(index)
    }
    return changed
  }

  shard(index: number): Shard {
    return this.#shard(index, this.shardId(index), this.startOf(index))
  }

  /** A shard without its id and start, which take most of the time to read. */
  placement(index: number): ShardPlacement {
    return this.#shard(index, '' as ShardId, this.start)
  }

  #shard(index: number, id: ShardId, start: Key): Shard {
    const flags = this.#shards[index] ?? 0
    INPUT.open(this.bytes, this.#epochAt(index))
    const own = INPUT.counter() as Epoch
    const replicas = this.#readNodes()
    const led: Shard =
      flags & FLAG_ASSIGNED
        ? {
            shardId: id,
            start,
            epoch: own,
            replicas,
            status: 'assigned',
            leader: at(replicas, INPUT.number(REPLICAS_MAX)),
            leaderNodeEpoch: INPUT.counter() as NodeEpoch,
          }
        : { shardId: id, start, epoch: own, replicas, status: 'leaderless' }
    const shard =
      flags & FLAG_CUT
        ? { ...led, origin: shardId(rangeId(INPUT.number(RANGE_ID_MAX)), INPUT.number(SHARD_ORDINAL_MAX)) }
        : led
    if ((flags & (FLAG_JOINING | FLAG_JOINT)) === 0) return shard
    const change: ReplicaChange =
      flags & FLAG_JOINING
        ? { kind: 'joining', node: this.#node(INPUT.number(NODES_MAX)) }
        : { kind: 'joint', prior: this.#readNodes() }
    return { ...shard, change }
  }

  shards(): Shard[] {
    return Array.from({ length: this.count }, (_, index) => this.shard(index))
  }

  header(): Omit<Page, 'shards'> {
    const { rangeId: id, keyspace, role, freeze, start, end, nextOrdinal } = this
    const header = { rangeId: id, keyspace, role, generation: this.generation, freeze, start, end, nextOrdinal }
    const extensions = this.#extensions()
    return extensions.length === 0 ? header : { ...header, extensions }
  }

  #readNodes(): NodeId[] {
    const nodes: NodeId[] = []
    for (let left = INPUT.number(REPLICAS_MAX); left > 0; left -= 1) nodes.push(this.#node(INPUT.number(NODES_MAX)))
    return nodes
  }

  #node(index: number): NodeId {
    return numberedNode(this.#nodeNumber(index))
  }

  #nodeNumber(index: number): number {
    const known = this.#nodes[index]
    if (known === undefined) throw new Error(`place ${index} of ${this.#nodes.length} is named`)
    if (known >= 0) return known
    NAMES.open(this.bytes, -known)
    const number = nodeNumber(NAMES.text())
    this.#nodes[index] = number
    return number
  }

  #epochAt(index: number): number {
    return (this.#shards[index] ?? 0) >>> 5
  }

  /** Finds every shard. @throws Error if one cannot be read, or does not start above the one before it */
  #readShards(): KeyTable {
    const { bytes, count } = this
    let length = this.start.length
    STARTS.clear()
    for (let index = 0; index < count; index += 1) {
      const flags = INPUT.number(FLAGS)
      if (flags & FLAG_JOINING && flags & FLAG_JOINT) throw new Error('a shard changes in two ways at once')
      if (flags & FLAG_ID) this.#ids.push(index, INPUT.number(RANGE_ID_MAX), INPUT.number(SHARD_ORDINAL_MAX))
      const shared = index === 0 ? 0 : INPUT.number(length)
      const suffix = index === 0 ? length : INPUT.pass(KEY_BYTES_MAX)
      const { at: epochAt } = INPUT
      const replicas = passNumbers(bytes, epochAt, 2)
      const leader = passNumbers(bytes, replicas, bytes[replicas - 1] ?? 0)
      const number =
        flags & FLAG_ASSIGNED ? 2 * shortNumber(bytes, passNumbers(bytes, replicas, bytes[leader] ?? 0)) + 1 : 0
      if (index === 0) STARTS.add(0, keyBytes(this.start), 0, length, number)
      else STARTS.add(shared, bytes, epochAt - suffix, suffix, number)
      length = shared + suffix
      this.#shards[index] = 32 * epochAt + flags
      const joining = passNumbers(bytes, leader, (flags & FLAG_ASSIGNED ? 2 : 0) + (flags & FLAG_CUT ? 2 : 0))
      const end = passNumbers(bytes, joining, flags & FLAG_JOINING ? 1 : 0)
      INPUT.at = flags & FLAG_JOINT ? passNumbers(bytes, end + 1, bytes[end] ?? 0) : end
    }
    this.#shards[count] = 32 * INPUT.at
    return STARTS.finish()
  }

  /** The extensions that must be written back. */
  #extensions(): PageExtension[] {
    const kept: PageExtension[] = []
    INPUT.open(this.bytes.subarray(0, -CHECKSUM_BYTES), this.#epochAt(this.count))
    while (!INPUT.atEnd) {
      const kind = INPUT.number(Number.MAX_SAFE_INTEGER)
      const number = INPUT.number(Number.MAX_SAFE_INTEGER)
      if (kind !== EXTENSION_DROPPED && kind !== EXTENSION_KEPT) {
        throw new Error(`it has extension ${number}, which only a newer version knows`)
      }
      // A copy, because the page may be part of a larger buffer.
      const bytes = Uint8Array.from(INPUT.take(this.bytes.length))
      if (kind === EXTENSION_KEPT) kept.push({ number, bytes })
    }
    return kept
  }
}

const STARTS = new KeyTableWriter()

/** The place behind `count` numbers. */
function passNumbers(bytes: Uint8Array, from: number, count: number): number {
  let at = from
  for (let left = count; left > 0; at += 1) if ((bytes[at] ?? 0) < 0x80) left -= 1
  return at
}

/** A number below 2^14: the length of a key, or the index of a node. */
function shortNumber(bytes: Uint8Array, at: number): number {
  const first = bytes[at] ?? 0
  return first < 0x80 ? first : (first & 0x7f) + 0x80 * (bytes[at + 1] ?? 0)
}

function at<T>(list: readonly T[], place: number): T {
  const item = list[place]
  if (item === undefined) throw new Error(`place ${place} of ${list.length} is named`)
  return item
}
