import type { Clock } from '@meridian/loop'
import { isMeridianError, messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import type { DatabaseAddress } from '../db/address.ts'
import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { differences, explainDifferences, FINGERPRINT_SQL, readDefinitions } from '../setup/objects/definitions.ts'
import type { Definitions, ListedTables } from '../setup/objects/definitions.ts'
import { findRefusedObjects } from '../setup/objects/refused-objects.ts'
import type { Peer } from '../stored/peers.ts'
import { isLockFailure, LOCK_TIMEOUT } from '../stored/table-locks.ts'
import { askPeer } from './ask-peer.ts'

const POLL_EVERY_MS = { calm: 30_000, troubled: 5_000 }
const ANSWER_MS_MAX = 30_000
/** A comparison that locks or failed logins have prevented this many times in a row is reported. */
const SKIPPED_MAX = 10

export interface DriftWatchOptions {
  /** The agent's own database. */
  readonly address: DatabaseAddress
  readonly peers: ReadonlyMap<NodeId, Pick<Peer, 'address' | 'state'>>
  readonly clock: Clock
}

/** The differences from one peer. Only what two polls in a row find is confirmed, because the databases are read at different moments. */
interface Found {
  readonly last: readonly string[]
  readonly confirmed: readonly string[]
}

interface Summary extends ListedTables {
  /** The version of the schema. Null during a rollout. */
  readonly version: string | null
  readonly fingerprint: string
}

const SUMMARY_SQL = `
select common, local, concat(common, local, ${FINGERPRINT_SQL}) as fingerprint,
  (select concat(completed, ' ', freezes) from meridian.schema where expanded = completed) as version
from (select array(select relation::oid from meridian.listed_table order by 1) as common,
  array(select relation::oid from meridian.local_table order by 1) as local) listed`

async function readSummary(db: Database): Promise<Summary> {
  const [summary] = await rows<Summary>(db, SUMMARY_SQL)
  if (summary === undefined) throw new Error('assertion: the summary of the catalogs has no row')
  return summary
}

const refusedNotes = async (db: Database, tables: ListedTables): Promise<string[]> =>
  (await findRefusedObjects(db, tables)).map(({ subject, message }) => `${subject} ${message}`)

type Reading = Summary & { readonly definitions: Definitions }

/**
 * Detects schema drift between regions. For example, a column default that was changed by hand in one database makes
 * the same INSERT store another value after its tenant has moved.
 *
 * The agent, which manages one database, polls its catalogs and those of its peers, the other regions' databases. Its
 * status then names the objects that differ, and those of kinds that Meridian does not support (see `object-kinds.ts`).
 * Nothing is repaired, and replication continues.
 */
export class DriftWatch {
  readonly #options: DriftWatchOptions
  readonly #found = new Map<NodeId, Found>()
  readonly #skipped = new Map<NodeId, number>()
  /** The last reading of each peer, and under `undefined` that of the agent's own database. */
  readonly #readings = new Map<NodeId | undefined, Reading>()
  #refused: readonly string[] = []

  constructor(options: DriftWatchOptions) {
    this.#options = options
  }

  /** The findings, each with its remedy. */
  get notes(): string[] {
    const differing = [...this.#found].flatMap(([node, { confirmed }]) =>
      confirmed.length === 0 || !this.#options.peers.has(node)
        ? []
        : `statements may behave differently in the database of ${node}, because of ${explainDifferences(confirmed)}`,
    )
    return [...this.#refused, ...differing]
  }

  async run(signal: AbortSignal): Promise<void> {
    for (;;) {
      const hasNoFindings = this.#refused.length === 0 && this.#found.values().every(({ last }) => last.length === 0)
      await this.#options.clock.sleep(POLL_EVERY_MS[hasNoFindings ? 'calm' : 'troubled'], signal)
      await this.poll(signal)
    }
  }

  async poll(signal: AbortSignal): Promise<void> {
    if (this.#options.peers.size === 0) return this.#pollAlone(signal)
    let own: Reading | undefined
    for (const [node, peer] of this.#options.peers) {
      let last: string[]
      try {
        own ??= await this.#read(undefined, this.#options.address, signal)
        if (typeof peer.state !== 'object') continue
        const theirs = await this.#read(node, peer.address, signal)
        this.#skipped.delete(node)
        if (own.version === null || own.version !== theirs.version) continue
        last = differences(own.definitions, theirs.definitions)
      } catch (error) {
        signal.throwIfAborted()
        const skipped = (this.#skipped.get(node) ?? 0) + 1
        this.#skipped.set(node, skipped)
        if (skipped < SKIPPED_MAX && (isLockFailure(error) || isMeridianError(error, 'UNAVAILABLE'))) continue
        last = [`definitions that cannot be compared (${messageOf(error)})`]
      }
      const before = new Set(this.#found.get(node)?.last)
      this.#found.set(node, { last, confirmed: last.filter((each) => before.has(each)) })
    }
  }

  /** A database without peers has nothing to compare, but its refused objects would be missing from its first standby. */
  async #pollAlone(signal: AbortSignal): Promise<void> {
    const read = async (db: Database): Promise<string[]> => refusedNotes(db, await readSummary(db))
    this.#refused = await askPeer(this.#options.address, read, ANSWER_MS_MAX, signal).catch((error: unknown) => {
      signal.throwIfAborted()
      return isLockFailure(error) ? this.#refused : [`the kinds of objects cannot be checked: ${messageOf(error)}`]
    })
  }

  /** Reads the definitions again only if the catalogs have changed. It needs a new session to see the default settings. */
  #read(node: NodeId | undefined, address: DatabaseAddress, signal: AbortSignal): Promise<Reading> {
    const read = async (db: Database): Promise<Reading> => {
      const summary = await readSummary(db)
      if (node === undefined) this.#refused = await refusedNotes(db, summary)
      const before = this.#readings.get(node)
      const definitions =
        before?.fingerprint === summary.fingerprint
          ? before.definitions
          : await readDefinitions(db, summary, LOCK_TIMEOUT)
      const reading = { ...summary, definitions }
      this.#readings.set(node, reading)
      return reading
    }
    return askPeer(address, read, ANSWER_MS_MAX, signal, { showsDefaults: true })
  }
}
