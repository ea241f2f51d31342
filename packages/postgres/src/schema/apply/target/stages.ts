import { MeridianError } from '@meridian/topology'
import { rows, value } from '../../../db/connection.ts'
import { quoteTable } from '../../../db/quoting.ts'
import { copiedTables } from '../../../db/tables-file.ts'
import { durably } from '../../../stored/durably.ts'
import { readInstallation } from '../../../stored/installation.ts'
import { readOverview } from '../../../stored/observe.ts'
import { differing, tableDigests } from '../../drift.ts'
import { readOffsets } from '../../interleave.ts'
import { applyStep } from './apply.ts'
import { assertHasRun } from './await-login.ts'
import { awaitRows } from './await-rows.ts'
import type { SchemaContext, Version } from './context.ts'
import { applyFrozen } from './freeze.ts'
import { assertJoinable, reveal } from './join.ts'
import { readJournal, recordVersion, stepsLeft } from './journal.ts'
import { visitPeers } from './preflight.ts'

const POLL_EVERY_MS = 100

// The stages through which an agent takes its database for each version of `meridian schema apply`: expand, activate,
// contract. Progress is stored in the database, so each function can be interrupted anywhere and called again.
//
// The gate is the cluster-wide commit that makes a version active. Until then, new columns and tables are hidden: neither
// replicated nor writable. A freeze is a pause of all writes, and streams are logical replication between the databases.

/** Runs the steps before the gate. What they add stays hidden. */
export async function expand(context: SchemaContext, version: Version): Promise<void> {
  const { db } = context
  const journal = await readJournal(db)
  if (journal.expanded >= version.number) return
  await assertHasRun(context, version)
  await recordVersion(db, version)
  for (const step of stepsLeft(journal, version, 'expand')) await applyStep(context, step)
  await assertJoinable(db)
  await durably(db, () => db.query('update meridian.schema set expanded = $1', [version.number]))
  await context.changed()
}

/**
 * Records that the version has passed the gate, and makes its new columns and tables writable. It is never undone after this.
 */
export async function activate(context: SchemaContext, version: Version): Promise<void> {
  const { db } = context
  await durably(db, () => db.query('update meridian.schema set active = $1 where active < $1', [version.number]))
  await reveal(context)
}

/** Runs the steps after the gate. All steps from the first to the last that needs a freeze share one freeze. */
export async function contract(context: SchemaContext, version: Version): Promise<void> {
  const { db } = context
  const steps = stepsLeft(await readJournal(db), version, 'contract')
  const frozen = steps.slice(
    steps.findIndex(({ freeze }) => freeze),
    steps.findLastIndex(({ freeze }) => freeze) + 1,
  )
  for (const step of steps) {
    if (step === frozen[0]) await applyFrozen(context, frozen)
    else if (!frozen.includes(step)) await applyStep(context, step)
  }
  await assertJoinable(db)
  await reveal(context)
  await durably(db, async () => {
    const digests = JSON.stringify(await tableDigests(db))
    await db.query('update meridian.schema set completed = $1, tables = $2', [version.number, digests])
  })
  await context.changed()
}

/**
 * Checks the result of a completed version.
 *
 * @throws MeridianError if a stream has stalled, or two databases would generate the same ids
 */
export async function assertSound(context: SchemaContext, { number, plan }: Version): Promise<void> {
  const { db } = context
  if (plan.steps.length === 0) return
  const touched = new Set(plan.steps.flatMap(({ tables }) => tables.map(quoteTable)))
  const sharded = copiedTables(await readInstallation(db)).filter((table) => touched.has(quoteTable(table)))
  const own = await readOffsets(db, sharded)
  if (own.size > 0)
    await visitPeers(context, async (peer) => {
      if (peer.completed !== number) return
      const [same] = own.intersection(await readOffsets(peer.db, sharded))
      if (same === undefined) return
      const advice = 'Run the fix that `meridian postgres check` prints, and retry'
      throw new MeridianError(
        'INVALID_ARGUMENT',
        `${same} in ${peer.node} too, so both generate the same values. ${advice}`,
      )
    })
  await awaitRows(context, number)
}

/** Waits, for a limited time, until the streams to this database carry its new tables. */
export async function awaitStreams({ db, clock, signal, limits, note }: SchemaContext): Promise<void> {
  for (const endMs = clock.nowMs() + limits.idleMs; clock.nowMs() < endMs; await clock.sleep(POLL_EVERY_MS, signal)) {
    const { streams, subscriptions, tables, publications } = await readOverview(db)
    const isJoined = streams.every(
      (stream) =>
        stream.tables === tables && subscriptions.some(({ name, unready }) => name === stream.name && unready === 0),
    )
    if (isJoined && publications.some(({ current }) => current)) return
    note('waits until its streams have the new tables')
  }
}

/**
 * Gives a newly added database its schema version without running any steps. It copies the version's record from a peer that
 * has identical tables, and that began the version before this database was installed. Does nothing if no peer matches.
 *
 * @throws MeridianError UNAVAILABLE if no other database responds
 */
export async function adopt(context: SchemaContext, history: readonly Pick<Version, 'digest'>[]): Promise<void> {
  const { db, peers } = context
  const own = await tableDigests(db)
  const installedAt = await value<Date>(db, 'select installed_at from meridian.schema')
  const found: { version: number; digest: string; label: string; freezes: number }[] = []
  const unreachable = await visitPeers(context, async (peer) => {
    if (differing(own, await tableDigests(peer.db)) !== undefined) return
    const sql = `select version, digest, label, freezes from meridian.schema join meridian.schema_version on version = completed
      where begun_at < $1 and expanded = completed`
    found.push(...(await rows<(typeof found)[number]>(peer.db, sql, [installedAt])))
  })
  if (peers.length > 0 && unreachable.length === peers.length)
    throw new MeridianError('UNAVAILABLE', 'it has no version yet, and no other database answers to compare it with')
  const same = found.find(({ digest }) => history.some((each) => each.digest === digest))
  if (same === undefined) return
  const { version, digest, label, freezes } = same
  await durably(db, async () => {
    await db.query('insert into meridian.schema_version (version, digest, label) values ($1, $2, $3)', [
      version,
      digest,
      label,
    ])
    await db.query('update meridian.schema set expanded = $1, active = $1, completed = $1, freezes = $2, tables = $3', [
      version,
      freezes,
      JSON.stringify(own),
    ])
  })
  await context.changed()
}

/** Erases the database's version history, so that a new history can begin from the tables as they are. */
export async function forgetVersions({ db, changed }: SchemaContext): Promise<void> {
  const sql = `update meridian.schema set expanded = 0, active = 0, completed = 0, tables = null;
    delete from meridian.schema_version`
  await durably(db, () => db.query(sql))
  await changed()
}
