import type { DatabaseSync } from 'node:sqlite'
import type { NodeIdentity } from '@meridian/agent'
import { keyBytes, keyOfBytes, keyspaceName, MeridianError, nodeEpoch, parseShardId } from '@meridian/topology'
import type { KeyspaceName, NodeId, ShardId } from '@meridian/topology'
import type { LogBase } from '../replica/lineage.ts'
import type { LogEntry } from '../replica/log-entry.ts'
import type { Quarantined } from '../replica/quarantine.ts'
import type { DurableShard, Inheritance, ShardWrite } from '../replica/replica-state.ts'
import type { Checkpoint, StatePiece } from '../replica/shard-state.ts'
import { GroupCommit } from './group-commit.ts'
import { DATABASE_FORMAT, openNodeDatabase } from './node-database.ts'
import type { NodeStorage, NodeStorageOptions, QuarantinePlace, ShardKeys, StoredSchema } from './node-storage.ts'
import { asBigint, Statements } from './sqlite-statements.ts'

type Write = (statements: Statements) => void

/** Rows of replaced states that are deleted with each commit. */
const SWEEP_ROWS = 512
/** Pages of 4 KiB that are given back to the file system with each commit. */
const SHRINK_PAGES = 512
/** Inherited rows are copied in steps of this size, with this pause: up to 10 MiB/s. */
const COPY_BYTES = 256 * 1024
const COPY_PAUSE_MS = 25
/** The first step waits until the parts serve: their leaders need the disk first. */
const COPY_AFTER_MS = 500

/**
 * The storage of a node in one SQLite database. Every write and checkpoint is a transaction, with one fsync for all of
 * a turn.
 */
export class SqliteStorage implements NodeStorage {
  readonly #database: DatabaseSync
  readonly #statements: Statements
  readonly #commits: GroupCommit<Write>
  /**
   * Rows of a shard have its number. An installed state is written under a new number, which then becomes the shard's
   * number.
   */
  readonly #numbers = new Map<ShardId, bigint>()
  readonly #staged = new Map<ShardId, { readonly id: number; readonly number: bigint }>()
  /** Numbers whose rows can be deleted. */
  readonly #dead: bigint[] = []
  /** Pages may be free because of a sweep. */
  #mayShrink = true
  #copyTimer: NodeJS.Timeout | undefined
  #lastNumber = 0n
  #closed = false

  /** @throws MeridianError WORLD_IN_USE, CONFIG_INVALID when the folder belongs to another node or format */
  constructor(options: NodeStorageOptions) {
    this.#database = openNodeDatabase(options.dataDir)
    try {
      claim(this.#database, options.nodeId, options.dataDir)
      this.#statements = new Statements(this.#database)
      for (const row of this.#database.prepare('SELECT number, shard_id FROM shard').all()) {
        this.#numbers.set(parseShardId(String(row['shard_id'])), BigInt(Number(row['number'])))
      }
      for (const row of this.#database.prepare('SELECT number FROM garbage').all())
        this.#dead.push(BigInt(Number(row['number'])))
      for (const number of [...this.#numbers.values(), ...this.#dead])
        if (number > this.#lastNumber) this.#lastNumber = number
    } catch (error) {
      this.#database.close()
      throw error
    }
    const onFailure = options.onFailure ?? endProcess
    this.#commits = new GroupCommit((batch) => this.#commit(batch), onFailure, options.onSpace)
    this.#copySoon()
  }

  get identity(): NodeIdentity {
    const row = this.#statements.readIdentity.get()
    if (row === undefined) throw new Error('the node has no identity row')
    return { nodeEpoch: nodeEpoch(asBigint(row['node_epoch'])), attempt: String(row['attempt']) }
  }

  storeIdentity(identity: NodeIdentity): Promise<void> {
    return this.#commits.add((statements) => statements.writeIdentity.run(identity.nodeEpoch, identity.attempt))
  }

  get shards(): ShardId[] {
    return [...this.#numbers.keys()]
  }

  load(shard: ShardId): DurableShard | undefined {
    const number = this.#numbers.get(shard)
    return number === undefined ? undefined : this.#statements.load(number)
  }

  get schemas(): ReadonlyMap<KeyspaceName, StoredSchema> {
    const rows = this.#database.prepare('SELECT keyspace, document FROM schema_version').all()
    // Only `storeSchema` writes this table.
    return new Map(
      rows.map((row) => [keyspaceName(String(row['keyspace'])), JSON.parse(String(row['document'])) as StoredSchema]),
    )
  }

  storeSchema(keyspace: KeyspaceName, schema: StoredSchema | undefined): Promise<void> {
    return this.#commits.add(() => {
      if (schema === undefined) this.#database.prepare('DELETE FROM schema_version WHERE keyspace = ?').run(keyspace)
      else
        this.#database
          .prepare('INSERT OR REPLACE INTO schema_version VALUES (?, ?)')
          .run(keyspace, JSON.stringify(schema))
    })
  }

  keysOf(shard: ShardId): ShardKeys | undefined {
    const row = this.#statements.readKeys.get(shard)
    if (row === undefined) return undefined
    const key = (column: string) => keyOfBytes(row[column] as Uint8Array)
    return { keyspace: keyspaceName(String(row['keyspace'])), start: key('start_key'), end: key('end_key') }
  }

  storeKeys(shard: ShardId, { keyspace, start, end }: ShardKeys): Promise<void> {
    return this.#commits.add(({ writeKeys }) => writeKeys.run(shard, keyspace, keyBytes(start), keyBytes(end)))
  }

  write(shard: ShardId, write: ShardWrite): Promise<void> {
    const { install } = write
    const before = this.#number(shard)
    if (install === undefined) return this.#commits.add((statements) => statements.write(shard, before, write))
    const staged = this.#staged.get(shard)
    if (staged?.id !== install.id) throw new Error(`state ${install.id} of ${shard} was never staged`)
    const { number } = staged
    this.#staged.delete(shard)
    this.#numbers.set(shard, number)
    return this.#commits.add((statements) => {
      statements.install(before, number, install.base)
      // Only once, even if the commit is tried several times.
      if (!this.#dead.includes(before)) this.#dead.push(before)
      statements.write(shard, number, write)
    })
  }

  stage(shard: ShardId, id: number, piece: StatePiece): Promise<void> {
    this.#number(shard)
    const { number } = this.#stage(shard, id)
    return this.#commits.add((statements) => statements.putState(number, piece))
  }

  /** The rows count as garbage from the start, so after a crash they have no effect. */
  #stage(shard: ShardId, id: number): { readonly number: bigint } {
    const known = this.#staged.get(shard)
    if (known?.id === id) return known
    if (known !== undefined) this.#dead.push(known.number)
    const staged = { id, number: ++this.#lastNumber }
    this.#staged.set(shard, staged)
    void this.#commits.add((statements) => statements.addGarbage.run(staged.number))
    return staged
  }

  checkpoint(shard: ShardId, delta: Checkpoint, base: LogBase): Promise<void> {
    const number = this.#number(shard)
    return this.#commits.add((statements) => statements.checkpoint(number, delta, base))
  }

  async inherit(shard: ShardId, inheritance: Inheritance): Promise<void> {
    // Both are in one batch.
    void this.forget(shard)
    const [number, source] = [this.#number(shard), this.#number(inheritance.originId)]
    await this.#commits.add(({ copies }) => copies.begin(number, source, inheritance))
    this.#copySoon(COPY_AFTER_MS)
  }

  #copySoon(afterMs = COPY_PAUSE_MS): void {
    if (this.#closed || this.#copyTimer !== undefined) return
    const number = this.#statements.copies.unfinished
    if (number === undefined) return
    const advance = async (): Promise<void> => {
      await this.#commits.add(({ copies }) => copies.advance(number, COPY_BYTES))
      this.#copyTimer = undefined
      this.#copySoon()
    }
    this.#copyTimer = setTimeout(() => void advance(), afterMs)
  }

  forget(shard: ShardId): Promise<void> {
    const before = this.#number(shard)
    const staged = this.#staged.get(shard)
    this.#staged.delete(shard)
    const number = ++this.#lastNumber
    this.#numbers.set(shard, number)
    return this.#commits.add((statements) => {
      statements.forget(before, number)
      for (const each of [before, staged?.number])
        if (each !== undefined && !this.#dead.includes(each)) this.#dead.push(each)
    })
  }

  quarantined(shard: ShardId): number {
    return this.#statements.countQuarantine(shard)
  }

  quarantine(shard: ShardId, after: QuarantinePlace | undefined, limit: number): readonly Quarantined[] {
    return this.#statements.readQuarantine(shard, after, limit)
  }

  reduceQuarantine(shard: ShardId, entries: readonly LogEntry[]): Promise<void> {
    return this.#commits.add((statements) => statements.reduceQuarantine(shard, entries))
  }

  dropQuarantine(shard: ShardId): Promise<void> {
    return this.#commits.add((statements) => statements.dropQuarantine.run(shard))
  }

  settled(): Promise<void> {
    return this.#commits.settled()
  }

  probe(nowMs: number): Promise<void> {
    return this.#commits.add((statements) => statements.probe.run(BigInt(Math.trunc(nowMs))))
  }

  /** Commits the waiting writes and releases the folder. */
  [Symbol.asyncDispose](): Promise<void> {
    if (this.#closed) return Promise.resolve()
    clearTimeout(this.#copyTimer)
    this.#commits.close()
    this.#closed = true
    this.#database.close()
    return Promise.resolve()
  }

  #number(shard: ShardId): bigint {
    const known = this.#numbers.get(shard)
    if (known !== undefined) return known
    const number = ++this.#lastNumber
    this.#numbers.set(shard, number)
    // This row is in the same batch, before the write that uses the number.
    void this.#commits.add((statements) => statements.addShard.run(number, shard))
    return number
  }

  #commit(batch: readonly Write[]): void {
    // A turn may end after the node was closed. Its results were not promised to anybody.
    if (this.#closed) throw new Error('write after the storage was closed')
    try {
      this.#database.exec('BEGIN IMMEDIATE')
      for (const write of batch) write(this.#statements)
      const [dead] = this.#dead
      const swept = dead !== undefined && this.#statements.sweep(dead, SWEEP_ROWS)
      const shrunk = dead === undefined && this.#mayShrink && this.#statements.shrink(SHRINK_PAGES)
      this.#database.exec('COMMIT')
      if (swept) this.#dead.shift()
      if (swept || shrunk) this.#mayShrink = !shrunk
    } catch (error) {
      // SQLite may have rolled back by itself, as it does on a full disk.
      if (this.#database.isTransaction) this.#database.exec('ROLLBACK')
      throw error
    }
  }
}

function claim(database: DatabaseSync, id: NodeId, dataDir: string): void {
  const row = database.prepare('SELECT format, node_id FROM node').get()
  if (row === undefined) {
    database.prepare('INSERT INTO node VALUES (1, ?, ?, 0, ?)').run(DATABASE_FORMAT, id, '')
    return
  }
  if (row['format'] !== DATABASE_FORMAT || row['node_id'] !== id) {
    throw new MeridianError(
      'CONFIG_INVALID',
      `${dataDir} belongs to node ${String(row['node_id'])} (format ${String(row['format'])}); this is node ${id} (format ${DATABASE_FORMAT})`,
      { details: { folder: dataDir } },
    )
  }
}

function endProcess(error: unknown): void {
  // Thrown outside every promise, so that nothing can catch it: the content of the disk is unknown.
  setImmediate(() => {
    throw new Error('a commit of the data node failed', { cause: error })
  })
}
