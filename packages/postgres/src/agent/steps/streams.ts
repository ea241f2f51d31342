import { MeridianError } from '@meridian/topology'
import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import { value } from '../../connection.ts'
import { quoteName } from '../../quoting.ts'
import { newId, publicationName, streamName, tagOf } from '../names.ts'
import { observe } from '../observe.ts'
import { stillHas } from '../plan/owner.ts'
import type { Action } from '../plan/step.ts'
import { hasStream, isDoubted, keysOf, markOf, positionOf, subscriptionOf } from '../state.ts'
import type { Copy, Position, StreamCopy } from '../state.ts'
import { pinStreamSettings } from '../stream-settings.ts'
import { durably, storeCopy } from './context.ts'
import type { StepContext } from './context.ts'
import { publish } from './publications.ts'
import { purge, tableWithRows } from './purge.ts'
import { createSlot, createSlotAt, dropSlot } from './slots.ts'
import { dropSubscription, originProgressSql, reconnect, stopSubscription, subscribe } from './subscriptions.ts'
import type { Source } from './subscriptions.ts'

const sourceOf = ({ addressOf, local }: StepContext, node: NodeId): Source => ({
  address: addressOf(node),
  major: local.major,
})

/** Rows that Meridian did not bring here may be the only ones. They are never deleted. */
export async function claim({ db }: StepContext, shard: ShardId, keys: KeyRange): Promise<void> {
  const table = await tableWithRows(db, keys)
  if (table !== undefined) {
    throw new MeridianError(
      'CONFIG_INVALID',
      `the table ${table} has rows of this range that no stream has brought here. If they are not needed, delete them ` +
        'after `set session_replication_role = replica`',
    )
  }
  await durably(db, () => storeCopy(db, keys, { ...keysOf(keys), state: 'void', shard }))
}

/** Subscribes to a term: with a first copy, or from its start for rows that are exactly there. */
export async function follow(
  context: StepContext,
  { kind, term, failover }: Extract<Action, { kind: 'copy' | 'continue' }>,
): Promise<void> {
  const copies = kind === 'copy'
  const { db, self, local } = context
  const stream = streamName(term.id, tagOf(self))
  if (copies) await purge(db, term)
  const owner = await context.connectTo(term.node)
  if (copies) for (const end of [db, owner]) await pinStreamSettings(end)
  if (copies) await createSlot(owner, stream)
  else await createSlotAt(owner, stream, term.lsn)
  const { node, id, generation, base, lsn, history, shard, boot, beganMs } = term
  const position = { node, term: id, generation, epoch: 0, n: base?.n ?? 0, wallMs: beganMs, slot: stream, lsn, boot }
  const { tables, timeline } = local
  const state = copies ? 'copying' : 'following'
  await attach(context, {
    ...keysOf(term),
    state,
    shard,
    position,
    history,
    tables,
    timeline,
    stream,
    source: node,
    failover,
    freezes: copies ? local.schema.freezes : (term.freezes ?? 0),
  })
}

/** Copies rows that stand still in another database. */
export async function fetchRows(context: StepContext, action: Extract<Action, { kind: 'fetch' }>): Promise<void> {
  const { duty, peer, from } = action
  const { db, self, local } = context
  const stream = streamName(newId(), tagOf(self))
  await purge(db, duty)
  const source = await context.connectTo(peer)
  for (const end of [db, source]) await pinStreamSettings(end)
  await publish(source, publicationName(duty), duty)
  await createSlot(source, stream)
  const { position, history } = from
  const { tables, timeline } = local
  const { shard } = duty
  await attach(context, {
    ...keysOf(duty),
    state: 'fetching',
    shard,
    position,
    history,
    tables,
    timeline,
    stream,
    source: peer,
    failover: false,
    freezes: local.schema.freezes,
  })
}

async function attach(context: StepContext, copy: StreamCopy): Promise<void> {
  const { db } = context
  const copies = copy.state !== 'following'
  await durably(db, async () => {
    await subscribe(db, copy.stream, sourceOf(context, copy.source), {
      publication: publicationName(copy),
      copies,
      twin: context.twin,
    })
    await db.query(
      'delete from meridian.proof where term in (select term from meridian.mark where shard = $1) or term = $2',
      [copy.shard, copy.position.term],
    )
    if (copies) await db.query('delete from meridian.mark where shard = $1', [copy.shard])
    await storeCopy(db, copy, copy)
  })
}

export async function start(context: StepContext, copy: StreamCopy): Promise<void> {
  const { db, local } = context
  const name = quoteName(copy.stream)
  await reconnect(db, copy.stream, sourceOf(context, copy.source))
  if (subscriptionOf(local, copy)?.enabled === true) return
  // This marks the slot at the owner.
  if (copy.failover) await db.query(`alter subscription ${name} set (failover = true)`)
  await db.query(`alter subscription ${name} enable`)
}

/** Copies the tables that were added. Until they are there, the copy is not complete. */
export async function refresh(context: StepContext, copy: StreamCopy): Promise<void> {
  const { db, local } = context
  await reconnect(db, copy.stream, sourceOf(context, copy.source))
  const copying = { ...copy, state: 'copying', freezes: local.schema.freezes } as const
  await durably(db, () => storeCopy(db, copy, copying))
  await db.query(`alter subscription ${quoteName(copy.stream)} refresh publication`)
  await durably(db, () => storeCopy(db, copy, { ...copying, tables: local.tables }))
}

export const seal = (context: StepContext, copy: StreamCopy): Promise<void> =>
  endStream(context, copy, (position) => sealed(copy, position))

/** Stops a stream, and commits how far it came. That also flushes what was applied. */
async function endStream({ db }: StepContext, copy: StreamCopy, next: (position: Position) => Copy): Promise<void> {
  const oid = await stopSubscription(db, copy.stream)
  const state = await observe(db)
  await durably(db, async () => {
    // The first copy of a table may have gone further than the stream.
    const applied =
      oid === undefined
        ? undefined
        : await value<string>(
            db,
            `select greatest(${await originProgressSql(db, '$1::oid')}, max(srsublsn)) - '0/0'
             from pg_subscription_rel where srsubid = $1::oid`,
            [oid],
          )
    const position: Position = {
      ...positionOf(state, copy),
      ...(applied !== undefined && { lsn: Number(applied) }),
      ...((oid === undefined || isDoubted(state, copy)) && { doubted: true }),
      ...(markOf(state, copy.position.term)?.difference && { differs: true }),
    }
    if (oid !== undefined) await dropSubscription(db, copy.stream)
    await storeCopy(db, copy, next(position))
  })
}

function sealed(
  { stream: _stream, source: _source, failover: _failover, freezes: _freezes, ...copy }: StreamCopy,
  position: Position,
): Copy {
  return { ...copy, state: 'sealed', position }
}

export async function fetched(context: StepContext, copy: StreamCopy): Promise<void> {
  const isValid = stillHas(await observe(await context.connectTo(copy.source)), copy)
  await endStream(context, copy, () => (isValid ? sealed(copy, copy.position) : voided(copy)))
}

const voided = (copy: Copy, was?: Position): Copy => ({ ...keysOf(copy), state: 'void', shard: copy.shard, was })

export async function abandon(context: StepContext, copy: Copy): Promise<void> {
  const { db } = context
  if (hasStream(copy)) await endStream(context, copy, (at) => voided(copy, copy.state === 'fetching' ? undefined : at))
  else if (copy.state !== 'void') await durably(db, () => storeCopy(db, copy, voided(copy, copy.position)))
}

/** Ends the stream of rows that this region does not follow any more. Its slot goes first: only the stream names it. */
export async function unfollow(context: StepContext, copy: StreamCopy): Promise<void> {
  if (!(await context.isReleased(copy))) return
  const source = await context.connectTo(copy.source)
  await stopSubscription(context.db, copy.stream)
  await dropSlot(source, copy.stream)
  await (copy.state === 'following' ? seal(context, copy) : abandon(context, copy))
}

/** Gives up rows that this region does not follow any more. Their owner needs no WAL for it. */
export async function release(context: StepContext, copy: Copy): Promise<void> {
  if (!(await context.isReleased(copy))) return
  await abandon(context, copy)
  if (hasStream(copy)) await dropSlot(await context.connectTo(copy.source), copy.stream)
}

export async function forget({ db }: StepContext, copy: Copy): Promise<void> {
  await purge(db, copy)
  await durably(db, () => storeCopy(db, copy, undefined))
}
