import { closeShard } from '../../fence/fence.ts'
import { quoteName } from '../../quoting.ts'
import { noteUnlisted, saveRows, settleSaved } from '../lost/last-rows.ts'
import { listLost } from '../lost/list-lost.ts'
import type { Action } from '../plan/step.ts'
import { setStanding } from '../proof/boots.ts'
import { changeTerm, durably, storeCopy } from './context.ts'
import type { StepContext } from './context.ts'
import { publish, unpublish } from './publications.ts'
import { advanceSpare, createSpare, dropSlot } from './slots.ts'
import {
  abandon,
  claim,
  fetched,
  fetchRows,
  follow,
  forget,
  refresh,
  release,
  seal,
  start,
  unfollow,
} from './streams.ts'
import { synchronize } from './synchronize.ts'
import { begin, freeze, open, retire } from './terms.ts'

export async function runStep(context: StepContext, step: Action): Promise<unknown> {
  const { db } = context
  switch (step.kind) {
    case 'begin':
      return begin(context, step)
    case 'open':
      return open(context, step.duty, step.term)
    case 'freeze':
      return freeze(context, step.duty, step.term)
    case 'close':
      return closeShard(db, step.copy.shard)
    case 'retire':
      return retire(context, step.copy)
    case 'fetch':
      return fetchRows(context, step)
    case 'fetched':
      return fetched(context, step.copy)
    case 'claim':
      return claim(context, step.shard, step.keys)
    case 'copy':
    case 'continue':
      return follow(context, step)
    case 'start':
      return start(context, step.copy)
    case 'flush':
      return db.query(
        `alter subscription ${quoteName(step.copy.stream)} set (synchronous_commit = ${step.flushes ? 'local' : 'off'})`,
      )
    case 'refresh':
      return refresh(context, step.copy)
    case 'complete':
      return durably(db, () => storeCopy(db, step.copy, { ...step.copy, state: 'following' }))
    case 'seal':
      return seal(context, step.copy)
    case 'abandon':
      return abandon(context, step.copy)
    case 'unfollow':
      return unfollow(context, step.copy)
    case 'release':
      return release(context, step.copy)
    case 'forget':
      return forget(context, step.copy)
    case 'list':
      return listLost(context, step)
    case 'unlisted':
      return noteUnlisted(context, step)
    case 'save':
      return saveRows(context, step)
    case 'settle':
      return settleSaved(db, step.shard, step.at, step.isKnown)
    case 'stand':
      return setStanding(db, step.standing)
    case 'publish':
      return publish(db, step.name, step.duty)
    case 'unpublish':
      return unpublish(db, step.name)
    case 'create-spare':
      return createSpare(db)
    case 'advance-spare':
      return advanceSpare(db, step.lsn)
    case 'drop-slot':
      return dropSlot(db, step.name)
    case 'tidy':
      await db.query('delete from meridian.proof where term = any($1)', [step.marks])
      await db.query('delete from meridian.mark where term = any($1)', [step.marks])
      return db.query('delete from meridian.term where id = any($1)', [step.terms])
    case 'set-synchronous':
      return durably(db, () => changeTerm(db, step.term.id, { synchronous: step.synchronous }))
    case 'synchronize':
      return synchronize(db, step.names)
  }
}
