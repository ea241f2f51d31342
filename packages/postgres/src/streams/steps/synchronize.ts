import { codeOf, MeridianError, messageOf } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteText } from '../../db/quoting.ts'
import { freezeShards, readFenceRows } from '../../stored/fence/fence.ts'
import { observe } from '../../stored/observe.ts'
import type { ActionOf } from '../plan/step.ts'
import { mayRelease } from '../plan/synchronous.ts'
import type { StepContext } from './context.ts'

// The agent's steps for synchronous mode, in which commits wait for the subscription of a standby in another region. A
// failover trusts the record `in-step` in the global tier, the etcd that spans the regions, to mean that no
// acknowledged commit is lost. But a reload of `synchronous_standby_names` takes effect with a delay, so trial commits
// must first prove that commits wait.

const SETTING = 'synchronous_standby_names'
/** The SQLSTATEs of ALTER SYSTEM for a missing privilege or an unwritable file, and for `allow_alter_system = off`. */
const REFUSALS = new Set(['42501', '0A000'])

/** How long a trial commit waits for the standby, ms. */
const TRIAL_MS_MAX = 5_000
const TRIALS_MAX = 10

/** Sets the streams that commits wait for. @throws MeridianError FORBIDDEN if the server does not allow it */
export async function synchronize(db: Database, names: string): Promise<void> {
  if (await value(db, `select source = 'command line' from pg_settings where name = $1`, [SETTING]))
    throw new MeridianError('FORBIDDEN', `${SETTING} is fixed by the command line of the server`)
  try {
    await db.query(names === '' ? `alter system reset ${SETTING}` : `alter system set ${SETTING} = ${quoteText(names)}`)
    await db.query('select pg_reload_conf()')
  } catch (error) {
    throw REFUSALS.has(String(codeOf(error))) ? new MeridianError('FORBIDDEN', messageOf(error)) : error
  }
}

/**
 * The step `set-synchronous`. It may begin long after its plan, when the lease has ended and the standby has taken over.
 * It reads the database's state again, because a range may have begun to take writes since the plan.
 */
export async function setSynchronous(
  { db }: Pick<StepContext, 'db'>,
  { names, assignments }: ActionOf<'set-synchronous'>,
): Promise<void> {
  if (assignments !== undefined && !mayRelease({ local: await observe(db), assignments }))
    throw new MeridianError('UNAVAILABLE', "the region's lease has ended, so commits go on waiting for the standby")
  await synchronize(db, names)
}

/**
 * Freezes all writes, and then resets the setting. A reset alone would acknowledge the waiting commits, which the
 * standby lacks. The freeze terminates their sessions instead.
 */
export async function stopWaitingWrites({ db }: StepContext): Promise<void> {
  // The fence, the database's check of writes, has a row for each shard (range of tenants) that is written here.
  const shards = (await readFenceRows(db)).map(({ shard }) => shard)
  await freezeShards(db, shards, { keepsReaders: true })
  await synchronize(db, '')
}

/**
 * Records in the global tier that the standby has every acknowledged commit, and gets each later one before it is
 * acknowledged.
 */
export async function recordInStep(context: StepContext, step: ActionOf<'record-in-step'>): Promise<void> {
  const { db, record, signal } = context
  // An earlier agent may have reset the setting, and ended before the reload.
  await synchronize(db, step.names)
  // The first commit shows that the server has begun to wait. The second comes after all that did not wait.
  for (let [trials, waited] = [0, 0]; waited < 2; trials++) {
    if (trials === TRIALS_MAX) throw new MeridianError('UNAVAILABLE', `commits do not wait for ${step.standby} yet`)
    if (await commitWaits(db, step.stream)) waited++
  }
  await record?.write('in-step', step.standby, signal)
}

/**
 * Makes a trial commit, and returns whether the slot had confirmed it by the time it returned. It runs in a DO block,
 * where `statement_timeout` ends the wait for the standby. The row lock makes the transaction write WAL, and blocks no
 * update.
 */
async function commitWaits(db: Database, slot: string): Promise<boolean> {
  const isConfirmed = `exists (select from pg_replication_slots where slot_name = ${quoteText(slot)} and confirmed_flush_lsn >= at)`
  const limit = await value<string>(db, 'show statement_timeout')
  await db.query(`set statement_timeout = ${TRIAL_MS_MAX}`)
  await db.query(`do $$
    declare
      at pg_lsn;
    begin
      set local synchronous_commit = on;
      perform from meridian.installation for key share;
      at := pg_current_wal_insert_lsn();
      commit;
      -- The sender wakes the commit a moment before it moves the slot.
      if not ${isConfirmed} then perform pg_sleep(0.001); end if;
      if not ${isConfirmed} and clock_timestamp() - statement_timestamp() >= interval '${TRIAL_MS_MAX} ms' then
        raise exception 'the synchronous standby confirms nothing';
      end if;
      perform set_config('meridian.has_waited', ${isConfirmed}::text, false);
    end $$`)
  await db.query(`select set_config('statement_timeout', $1, false)`, [limit])
  return (await value<string>(db, `select current_setting('meridian.has_waited')`)) === 'true'
}
