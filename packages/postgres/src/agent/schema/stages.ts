import { formatMs, MeridianError } from '@meridian/topology'
import { rows, value } from '../../connection.ts'
import { readInstallation } from '../../install/installation.ts'
import { quoteTable } from '../../quoting.ts'
import { observe } from '../observe.ts'
import { hasStream, ledTerms, markOf } from '../state.ts'
import { durably } from '../steps/context.ts'
import { applyStep } from './apply.ts'
import type { SchemaContext, Version } from './context.ts'
import { differing, tableDigests } from './drift.ts'
import { applyFrozen } from './freeze.ts'
import { assertJoinable, interleave, reveal } from './join.ts'
import { readJournal, recordVersion, stepsLeft } from './journal.ts'
import { Party } from './party.ts'
import { visitPeers } from './preflight.ts'

const LOOK_EVERY_MS = 100

// Each function here can be stopped anywhere and called again.

/** Runs the steps before the gate. What they add stays hidden. */
export async function expand(context: SchemaContext, version: Version): Promise<void> {
  const { db } = context
  const journal = await readJournal(db)
  if (journal.expanded >= version.number) return
  await recordVersion(db, version)
  for (const step of stepsLeft(journal, version, 'expand')) await applyStep(context, step)
  await assertJoinable(db)
  await durably(db, () => db.query('update meridian.schema set expanded = $1', [version.number]))
  await context.changed()
}

/** The version has passed the gate. From here on it is never taken back. */
export async function activate(context: SchemaContext, version: Version): Promise<void> {
  const { db } = context
  await durably(db, () => db.query('update meridian.schema set active = $1 where active < $1', [version.number]))
  await reveal(context)
}

/** Runs the steps after the gate: all from the first to the last that needs a freeze in one. */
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
  const touched = new Set(version.plan.steps.flatMap(({ tables }) => tables.map(quoteTable)))
  const { tables } = await readInstallation(db)
  const sharded = tables.filter((table) => touched.has(quoteTable(table)))
  await durably(db, async () => {
    await interleave(context, sharded)
    const digests = JSON.stringify(await tableDigests(db))
    await db.query('update meridian.schema set completed = $1, tables = $2', [version.number, digests])
  })
  await context.changed()
}

/**
 * Waits until each standby that answers has all rows from before the steps. One of them may break a constraint that
 * the standby has already, and that must show before the gate.
 */
export async function awaitStandbys(context: SchemaContext): Promise<void> {
  const { db, clock, signal, limits, note } = context
  const local = await observe(db)
  const marks = ledTerms(local).flatMap(({ id }) => markOf(local, id) ?? [])
  if (marks.length === 0) return
  await using party = new Party(context)
  let last = { progress: '', sinceMs: clock.nowMs() }
  for (; ; await clock.sleep(LOOK_EVERY_MS, signal)) {
    const behind = [...party.stands].flatMap(([node, stand]) =>
      stand.marks
        .filter(({ term, n, barrier }) =>
          marks.some((own) => own.term === term && n <= own.n && (barrier === null || barrier !== own.barrier)),
        )
        .filter(({ term }) => stand.follows.includes(term))
        .map(({ n }) => ({ node, n })),
    )
    const [first] = behind
    if (first === undefined && party.isKnown) return
    const progress = JSON.stringify(behind)
    if (progress !== last.progress) last = { progress, sinceMs: clock.nowMs() }
    if (first === undefined) continue
    note(`waits until ${first.node} has its rows`)
    if (clock.nowMs() - last.sinceMs > 3 * limits.idleMs)
      throw new MeridianError(
        'UNAVAILABLE',
        `its stream to ${first.node} has stood still for ${formatMs(3 * limits.idleMs)}. The agent there says why`,
      )
  }
}

/** Waits, for a limited time, until the streams to this database carry its new tables. */
export async function awaitStreams({ db, clock, signal, limits, note }: SchemaContext): Promise<void> {
  for (const endMs = clock.nowMs() + limits.idleMs; clock.nowMs() < endMs; await clock.sleep(LOOK_EVERY_MS, signal)) {
    const { copies, tables, publications } = await observe(db)
    const isJoined = copies.filter(hasStream).every((copy) => copy.state === 'following' && copy.tables === tables)
    if (isJoined && publications.some(({ current }) => current)) return
    note('waits until its streams have the new tables')
  }
}

/**
 * A database that was installed after a version, with the tables of that version, takes it from another one without its steps.
 *
 * @throws MeridianError UNAVAILABLE if no other database answers
 */
export async function adopt(context: SchemaContext, history: readonly Pick<Version, 'digest'>[]): Promise<void> {
  const { db, peers } = context
  const own = await tableDigests(db)
  const installedAt = await value<Date>(db, 'select installed_at from meridian.schema')
  const found: { version: number; digest: string; label: string; freezes: number }[] = []
  const silent = await visitPeers(context, async (peer) => {
    if (differing(own, await tableDigests(peer.db)) !== undefined) return
    const sql = `select version, digest, label, freezes from meridian.schema join meridian.schema_version on version = completed
      where begun_at < $1 and expanded = completed`
    found.push(...(await rows<(typeof found)[number]>(peer.db, sql, [installedAt])))
  })
  if (peers.length > 0 && silent.length === peers.length)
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

/** The keyspace begins a new history, from the tables as they are. */
export async function forgetVersions({ db, changed }: SchemaContext): Promise<void> {
  const sql = `update meridian.schema set expanded = 0, active = 0, completed = 0, tables = null;
    delete from meridian.schema_version`
  await durably(db, () => db.query(sql))
  await changed()
}
