import type { NodeId } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { keysOf, union } from '../../db/key-sets.ts'
import { alterStream } from '../../db/stream-login-sql.ts'
import { durably } from '../../stored/durably.ts'
import { readInstallation } from '../../stored/installation.ts'
import { idOfStream, newId, publicationOf, streamName, temporaryPublication } from '../../stored/names.ts'
import { observe } from '../../stored/observe.ts'
import { announceWriteSql, withCopyOrigin } from '../../stored/own-writes.ts'
import { dropSlot, dropSubscription, stopSubscription } from '../../stored/remove-streams.ts'
import { ASSERT_GUARDED } from '../../stored/sql/changes-sql.ts'
import { lacksFilledSql } from '../../stored/sql/migration-sql.ts'
import { subscriptionOf } from '../../stored/state-queries.ts'
import type { Copy, FilledCopy, Position, Stream, StreamCopy } from '../../stored/state.ts'
import { pinStreamSettings } from '../../stored/stream-settings.ts'
import { createSlotWithSnapshot, replaceRows, stageRows } from '../home/copy-home.ts'
import { closeReferrers } from '../lost/halves.ts'
import { copiesOn } from '../plan/copy-index.ts'
import { stillHas } from '../plan/fetch.ts'
import { reliesOnPeers } from '../proof/still-held.ts'
import type { StepContext } from './context.ts'
import { changeCopies, storeCopies } from './copies.ts'
import { detached, givenUp, progressOf, reachedBy, sealed } from './detach.ts'
import { awaitCopyStart } from './outlast.ts'
import { narrow, publishAt } from './publications.ts'
import { deleteRows, tableWithRows } from './purge.ts'
import { createSlot } from './slots.ts'
import { createSlotWithRows, insertRows, leaveToPostgres, openSender } from './small-copy.ts'
import { alterAtSource, reconnect, subscribe } from './subscriptions.ts'
import type { Source } from './subscriptions.ts'
import { tryCopy } from './trial-copy.ts'

// The agent's steps that create, start, refresh and drop streams. A stream is a subscription of this database, with its
// slot at the source and its record in `meridian.stream`. A copy records which stream supplies the rows of a key range.
//
// - A `steady` stream is permanent, and carries the changes of all ranges from one source.
// - A `temporary` stream makes a standby's initial copy of some ranges, which then pass to the steady stream.
// - A `fetch` stream brings rows that no longer change to a database that is to own them.

const sourceOf = ({ addressOf, local }: StepContext, node: NodeId): Source => ({
  address: addressOf(node),
  major: local.major,
})

export async function storeStream(db: Database, stream: Stream): Promise<void> {
  await db.query('insert into meridian.stream values ($1, $2) on conflict (name) do update set document = $2', [
    stream.name,
    stream,
  ])
}

/**
 * Creates a stream with a disabled subscription. All but a steady one begin with an initial copy. Old rows of the same
 * keys are deleted first, but only after a trial has shown that the new ones can be inserted.
 *
 * @param originals the source's copies of the keys to bring
 * @param isHome the keys are those of the global rows, which all tenants read. The old rows stay until the new ones
 *   replace them
 */
export async function makeStream(
  context: StepContext,
  wanted: Pick<Stream, 'kind' | 'source' | 'failover'>,
  originals: readonly FilledCopy[] = [],
  isHome = false,
): Promise<void> {
  const { db, self, local, twin } = context
  const { kind, source } = wanted
  const { tables, timeline, schema } = local
  const [name, keys, hasInitialCopy] = [streamName(newId(), self), union(originals), kind !== 'steady']
  const bringsTenants = hasInitialCopy && !isHome
  const replaces = bringsTenants && (await tableWithRows(db, keys)) !== undefined
  // Connect in parallel, as each login takes five round trips. But a replacement may wait without limit, and must not
  // hold a WAL sender meanwhile.
  const [sourceDb, earlySender, homeSender] = await Promise.all([
    context.connectTo(source),
    bringsTenants && !replaces ? openSender(context, source) : undefined,
    isHome ? context.connectTo(source, { replication: true }) : undefined,
  ])
  // A fetch needs every row. Otherwise the trial excludes the tenants whose rows fail, and the next plan copies the rest.
  if (replaces && !(await tryCopy(context, sourceDb, keys, kind === 'fetch'))) return
  if (replaces) await awaitCopyStart(context, sourceDb)
  if (bringsTenants && reliesOnPeers(local, keys)) await context.confirmPeers()
  // Both remove the keys from this database's own publications. `narrow` leaves the rows in place.
  if (hasInitialCopy) await (isHome ? narrow : deleteRows)(db, keys)
  const sender = replaces ? await openSender(context, source) : earlySender
  for (const end of [db, sourceDb]) await pinStreamSettings(end)
  if (hasInitialCopy)
    await publishAt(
      sourceDb,
      await readInstallation(db),
      temporaryPublication(name),
      keys,
      kind === 'fetch' ? undefined : self,
    )
  // The rows arrive in one of three ways. The agent loads global rows from the slot's exported `snapshot`. It reads the
  // rows of tenants along with the slot if they are few (`small`). Otherwise PostgreSQL's table synchronization copies
  // them.
  const snapshot = homeSender && (await createSlotWithSnapshot(homeSender, sourceDb, name))
  const { madeMs, small } = sender
    ? await createSlotWithRows(context, sender, sourceDb, name)
    : { madeMs: snapshot?.nowMs ?? (await createSlot(sourceDb, name)), small: undefined }
  const stream = { ...wanted, name, tables, timeline, freezes: schema.freezes, madeMs }
  const publication = publicationOf(stream, self)
  const copyOf = ({ shard, history, position, ...range }: FilledCopy): StreamCopy => ({
    ...keysOf(range),
    ...(kind === 'fetch'
      ? { state: 'fetching', position }
      : { state: 'copying', position: { ...position, ...snapshot?.at, barrier: undefined } }),
    shard,
    history,
    tables,
    stream: name,
    source,
  })
  /** @param fill brings the rows, in place of PostgreSQL's first copy */
  const begin = (fill?: () => Promise<void>): Promise<void> => {
    const work = async (): Promise<void> => {
      await subscribe(db, name, sourceOf(context, source), { publication, copies: hasInitialCopy && !fill, twin })
      if (fill) await db.query(announceWriteSql('copy'))
      await fill?.()
      await storeStream(db, stream)
      await storeCopies(db, local, originals.map(copyOf))
    }
    return fill
      ? withCopyOrigin(db, () => durably(db, work, { session_replication_role: 'replica' }))
      : durably(db, work)
  }
  try {
    if (snapshot) {
      // Record the stream before the long load: the source drops a slot for which it sees no stream here.
      await storeStream(db, { ...stream, isFilling: true })
      const staged = await stageRows({ db, owner: sourceDb }, publication, keys, snapshot)
      if (reliesOnPeers(local, keys)) await context.confirmPeers()
      // Tenants could refer to a lost row until now.
      const current = local.copies.filter(({ state }) => state === 'leading' || state === 'following')
      await begin(() => replaceRows(db, staged).then(() => closeReferrers(db, local.keyType, current, true)))
    } else if (small) {
      await begin(() => insertRows(context, name, small)).catch((error: unknown) => {
        leaveToPostgres(context, error)
        return begin()
      })
    } else await begin()
  } catch (error) {
    // Drop the slot now. The source would do so only after a while, and the next attempt creates another.
    await dropSlot(sourceDb, name).catch(() => {})
    throw error
  }
}

export async function start(context: StepContext, { name, source, failover }: Stream): Promise<void> {
  const { db, local } = context
  const from = sourceOf(context, source)
  if (subscriptionOf(local, name)?.enabled === true) return reconnect(db, name, from)
  // Each table needs Meridian's replica trigger, which skips rows from a wrong source.
  await db.query(ASSERT_GUARDED)
  // PostgreSQL passes this option on to the slot at the source.
  await (failover ? alterAtSource(db, name, from, 'set (failover = true)') : reconnect(db, name, from))
  await db.query(alterStream(name, 'enable'))
}

/** Subscribes to tables that were added. Until they are copied, no copy of the stream is complete, and no range joins it. */
export async function refresh(context: StepContext, stream: Stream): Promise<void> {
  const { db, local } = context
  // An empty digest of tables matches no source's, so the stream counts as incomplete until the last line.
  const refreshing = { ...stream, tables: '', freezes: local.schema.freezes }
  await durably(db, async () => {
    // Wait for an apply worker that is processing a mark (heartbeat row), because it has read the old list of tables.
    await db.query('select meridian.next_version()')
    await storeStream(db, refreshing)
  })
  // A new table that a migration has filled in every database must not be copied as well.
  const isFilled = await value<boolean>(db, `select ${lacksFilledSql('$1')}`, [stream.name])
  await alterAtSource(
    db,
    stream.name,
    sourceOf(context, stream.source),
    `refresh publication with (copy_data = ${!isFilled})`,
  )
  await durably(db, () => storeStream(db, { ...refreshing, tables: local.tables }))
}

/** Drops a stream, and commits how far its copies have come. The source drops its slot. */
export async function unsubscribe(
  db: Database,
  { name }: Stream,
  next: (copy: StreamCopy, at: Position) => Copy = detached,
): Promise<void> {
  const oid = await stopSubscription(db, name)
  const progress = await progressOf(db, name)
  await durably(db, async () => {
    await changeCopies(db, (state) => copiesOn(state, name).map((copy) => next(copy, reachedBy(state, copy, progress))))
    if (oid !== undefined) await dropSubscription(db, name)
    await db.query(
      `with marks as (delete from meridian.mark where term = $2), proofs as (delete from meridian.proof where id = $2),
         restarts as (delete from meridian.worker_restart where stream = $1)
       delete from meridian.stream where name = $1`,
      [name, idOfStream(name)],
    )
  })
}

/** Ends a fetch. The rows count as complete only if the source's rows have not changed since it began. */
export async function fetched(context: StepContext, stream: Stream): Promise<void> {
  const source = await observe(await context.connectTo(stream.source))
  await unsubscribe(context.db, stream, (copy, at) =>
    stillHas(source, copy) ? sealed(copy, copy.position) : givenUp(copy, at),
  )
}
