import { chmodSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { MeridianError, messageOf } from '@meridian/topology'

/** Increase this when the meaning of a table changes. */
const FORMAT = 2

const SCHEMA = `
  CREATE TABLE IF NOT EXISTS node (
    one INTEGER PRIMARY KEY CHECK (one = 1), format INTEGER NOT NULL, node_id TEXT NOT NULL, node_epoch INTEGER NOT NULL, attempt TEXT NOT NULL);
  CREATE TABLE IF NOT EXISTS shard (
    number INTEGER PRIMARY KEY, shard_id TEXT NOT NULL UNIQUE,
    promised_generation INTEGER NOT NULL, promised_epoch INTEGER NOT NULL, commit_index INTEGER NOT NULL,
    base_index INTEGER NOT NULL, base_generation INTEGER NOT NULL, base_epoch INTEGER NOT NULL,
    lineage BLOB NOT NULL, applied_index INTEGER NOT NULL);
  CREATE TABLE IF NOT EXISTS shard_keys (
    shard_id TEXT PRIMARY KEY, keyspace TEXT NOT NULL, start_key BLOB NOT NULL, end_key BLOB NOT NULL) WITHOUT ROWID;
  -- number * 2^40 + index: appended at the end of each shard's stretch of the tree.
  CREATE TABLE IF NOT EXISTS entry (position INTEGER PRIMARY KEY, payload BLOB NOT NULL);
  CREATE TABLE IF NOT EXISTS value (shard INTEGER NOT NULL, key BLOB NOT NULL, value BLOB NOT NULL, entry INTEGER NOT NULL,
    PRIMARY KEY (shard, key)) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS session (shard INTEGER NOT NULL, session TEXT NOT NULL, payload BLOB NOT NULL,
    PRIMARY KEY (shard, session)) WITHOUT ROWID;
  -- Numbers under which rows are left of states that were replaced, or never completed.
  CREATE TABLE IF NOT EXISTS garbage (number INTEGER PRIMARY KEY);
  -- Rows that a shard has inherited and that are still under the number of its source: sqlite-copies.ts.
  CREATE TABLE IF NOT EXISTS copy (
    number INTEGER PRIMARY KEY, source INTEGER NOT NULL, next_key BLOB NOT NULL, end_key BLOB NOT NULL, through INTEGER NOT NULL);
  CREATE TABLE IF NOT EXISTS quarantine (
    shard_id TEXT NOT NULL, entry_index INTEGER NOT NULL, generation INTEGER NOT NULL, epoch INTEGER NOT NULL,
    committed INTEGER NOT NULL, superseded_by INTEGER NOT NULL, remains INTEGER NOT NULL, payload BLOB NOT NULL,
    PRIMARY KEY (shard_id, entry_index, generation, epoch)) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS schema_version (keyspace TEXT PRIMARY KEY, document TEXT NOT NULL) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS probe (one INTEGER PRIMARY KEY CHECK (one = 1), written INTEGER NOT NULL);
`

/**
 * Opens the database of one node: WAL mode, fsync at every commit, and a lock on the file while the process runs. The
 * operating system holds the lock, so a killed node does not leave it behind.
 *
 * @throws MeridianError WORLD_IN_USE if another process has the folder open; CONFIG_INVALID if the file is damaged
 */
export function openNodeDatabase(dataDir: string): DatabaseSync {
  mkdirSync(dataDir, { recursive: true, mode: 0o700 })
  // Also for an existing folder: only its owner may read the data.
  chmodSync(dataDir, 0o700)
  const file = join(dataDir, 'node.sqlite')
  const database = new DatabaseSync(file)
  try {
    // Has an effect only on a new file. Older ones use the space of deleted shards again, but do not shrink.
    database.exec('PRAGMA auto_vacuum = INCREMENTAL')
    database.exec('PRAGMA locking_mode = EXCLUSIVE')
    database.exec('PRAGMA journal_mode = WAL')
    database.exec('PRAGMA synchronous = FULL')
    // The first transaction takes the lock, and exclusive mode keeps it.
    database.exec('BEGIN EXCLUSIVE')
    database.exec(SCHEMA)
    database.exec('COMMIT')
  } catch (error) {
    database.close()
    if (DAMAGED.has(sqliteCode(error))) {
      throw new MeridianError(
        'CONFIG_INVALID',
        `${file} is damaged (${messageOf(error)}): restore it, or decommission this node and start one with another id`,
        { details: { file }, cause: error },
      )
    }
    if (sqliteCode(error) === BUSY) {
      throw new MeridianError('WORLD_IN_USE', `another node process uses ${dataDir}`, {
        details: { folder: dataDir },
        cause: error,
      })
    }
    throw error
  }
  return database
}

export const DATABASE_FORMAT = FORMAT

const BUSY = 5
/** SQLITE_CORRUPT and SQLITE_NOTADB. */
const DAMAGED: ReadonlySet<number> = new Set([11, 26])

/** The primary code; an extended one has more bits. 0 for other errors. */
function sqliteCode(error: unknown): number {
  return error instanceof Error && 'errcode' in error && typeof error.errcode === 'number' ? error.errcode & 0xff : 0
}
