import { token } from '@meridian/topology'
import { rows, value } from '../../connection.ts'
import { freezeShard, openShard, removeShard } from '../../fence/fence.ts'
import { newId } from '../names.ts'
import type { Action, Duty } from '../plan/step.ts'
import { isPauseBarrier, newPauseBarrier } from '../schema/pause.ts'
import { keysOf } from '../state.ts'
import type { Position, StillCopy, Term } from '../state.ts'
import { changeTerm, durably, storeCopy } from './context.ts'
import type { StepContext } from './context.ts'

/** Proxies hold new transactions back when they see a freeze. Those that have begun get this long for their first write, ms. */
const NOTICE_MS = 100

/** Commits what the new term continues from. Its fence stays closed. */
export async function begin(
  { db, self, local }: StepContext,
  { duty, from, continuable, synchronous }: Extract<Action, { kind: 'begin' }>,
): Promise<void> {
  const { shard, rangeId, generation } = duty
  const { tables, columns, timeline, nowMs } = local
  const base = from?.position
  const history = { ...from?.history, ...(base && { [base.node]: base }) }
  const position = { node: self, term: newId(), generation, epoch: 0, n: (base?.n ?? 0) + 1, wallMs: nowMs }
  await durably(db, async () => {
    const freezes = (await value<number>(db, 'select freezes from meridian.schema for share')) ?? 0
    const lsn = Number(await value(db, `select pg_current_wal_insert_lsn() - '0/0'`))
    const term: Term = {
      ...keysOf(duty),
      id: position.term,
      node: self,
      shard,
      rangeId,
      generation,
      base,
      history,
      lsn,
      beganMs: nowMs,
      boot: local.boots.find(({ endedMs }) => endedMs === null)?.id,
      continuable,
      tables,
      freezes,
      openedEpoch: 0,
      synchronous,
    }
    await db.query('insert into meridian.term values ($1, $2)', [term.id, JSON.stringify(term)])
    await db.query(
      `insert into meridian.mark (shard, term, generation, epoch, n, wall_ms, tables, columns, freezes)
       values ($1, $2, $3, 0, $4, meridian.now_ms(), $5, $6, $7)`,
      [shard, term.id, generation, position.n, tables, columns, freezes],
    )
    await storeCopy(db, duty, { ...keysOf(duty), state: 'leading', shard, position, history, tables, timeline })
  })
}

/** The mark takes a barrier back before the first write can commit. */
export async function open({ db, leaseLeft }: StepContext, duty: Duty, term: Term): Promise<void> {
  await durably(db, async () => {
    await changeTerm(db, term.id, { openedEpoch: duty.epoch })
    await db.query(
      'update meridian.mark set epoch = $2, n = n + 1, wall_ms = meridian.now_ms(), barrier = null where term = $1',
      [term.id, duty.epoch],
    )
  })
  const shard = { id: duty.shard, range: keysOf(duty), token: token(duty.generation, duty.epoch) }
  await openShard(db, shard, () => leaseLeft(duty))
}

export async function freeze(context: StepContext, duty: Duty, term: Term): Promise<void> {
  const { db, local } = context
  const isPause = duty.freeze === undefined
  await drain(context, duty, isPause)
  // A transfer takes no barrier of a pause for its own.
  const stored = await value<string>(db, 'select barrier from meridian.mark where term = $1', [term.id])
  const kept = isPause || !isPauseBarrier(stored) ? stored : undefined
  await durably(db, () =>
    db.query(
      `update meridian.mark set epoch = $2, n = n + 1, wall_ms = meridian.now_ms(), barrier = $3,
         tables = $4, columns = $5 where term = $1`,
      [term.id, duty.epoch, kept ?? (isPause ? newPauseBarrier() : newId()), local.tables, local.columns],
    ),
  )
}

/** Ends a term. Its streams end with its last mark, so nothing that happens to its keys from now on reaches a standby. */
export async function retire(context: StepContext, copy: StillCopy): Promise<void> {
  const { db, local } = context
  await drain(context, copy)
  await removeShard(db, copy.shard)
  await durably(db, async () => {
    const [mark] = await rows<Pick<Position, 'epoch' | 'n' | 'wallMs' | 'barrier' | 'boot'>>(
      db,
      `update meridian.mark set n = n + 1, barrier = coalesce(barrier, $2), ended = true where term = $1
       returning epoch::float8, n::float8, wall_ms::float8 as "wallMs", barrier, boot`,
      [copy.position.term, newId()],
    )
    const position = { ...copy.position, ...mark }
    await storeCopy(db, copy, { ...copy, state: 'retired', position, tables: local.tables })
  })
}

async function drain(
  { db, local, clock, log, signal }: StepContext,
  { shard }: Pick<Duty, 'shard'>,
  keepsReaders = false,
): Promise<void> {
  if (local.open?.[shard] !== undefined) await clock.sleep(NOTICE_MS, signal)
  const sessions = await freezeShard(db, shard, { keepsReaders })
  if (sessions > 0) log.warn({ shard, sessions }, 'sessions ended: their transactions held up a freeze')
}
