import { MeridianError, STOPPED_UPGRADE } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { AGENT_PID } from '../../stored/fence/locks.ts'
import { findInstallation } from '../../stored/installation.ts'
import type { Step } from '../install/steps.ts'
import { HAS_OLD_STREAMS, oldStreamSteps } from './old-streams.ts'

// What `install` does once, to a database of an earlier release, beside running the scripts of this one. Each migration finds its
// work in the catalog, so it also completes an upgrade that was interrupted, or that an earlier release has begun.

/** Functions that only processes before 0.8.0 have called. */
const OLD_FUNCTIONS = ['mixed_signature', 'mixed_cipher', 'parent_queries', 'secretly', 'missing_claim_triggers']
/** The fence of 0.4.0 had two sequences for each shard. */
const OLD_SEQUENCES = /^((open|until)_\d+|layout_floor)$/
const OTHER_OLD_OBJECTS = [
  'term',
  'publication',
  'at_barrier',
  'old_term',
  'mirror_mark',
  'as_mirrored',
  'changes_tenant',
  'named_checks',
]

/** Whether only earlier releases create an object of this name in the schema `meridian`. */
export const isOldObject = (name: string): boolean =>
  [...OLD_FUNCTIONS, ...OTHER_OLD_OBJECTS].includes(name) || OLD_SEQUENCES.test(name)

/** An upgrade to 0.8.0 is unfinished until its agent has replaced the streams of 0.4.0, and dropped the signature of 0.7.0. */
const HAS_OLD_STATE = `select ${HAS_OLD_STREAMS} or to_regproc('meridian.mixed_signature') is not null`
const HAS_AGENT = `select ${AGENT_PID} is not null`

/** @throws MeridianError VERSION_MISMATCH if an agent runs that the migrations would break */
export async function assertUpgradable(db: Database): Promise<void> {
  const before = await findInstallation(db)
  if (before?.isOutdated !== true || !(await value(db, HAS_AGENT))) return
  if (before.isTooOld === true || (await value(db, HAS_OLD_STATE)) === true)
    throw new MeridianError(
      'VERSION_MISMATCH',
      `an agent runs in this database, which has not completed an upgrade to 0.8.0: ${STOPPED_UPGRADE}`,
    )
}

/** Runs after the script of the fence. The shards of 0.4.0 have got the state `closed`, and their agent opens them again. */
export const MIGRATE_FENCE = `
update meridian.shard set version = (select version from meridian.fence), lease = 1 where id is not null and version is null;
do $$
declare
  names text := (select string_agg(oid::regclass::text, ', ') from pg_class
    where relnamespace = 'meridian'::regnamespace and relname ~ '${OLD_SEQUENCES.source}');
begin
  if names is not null then execute 'drop sequence ' || names; end if;
end $$;`

/** Runs before the agent's script, which cannot replace a function whose result has other columns. */
export const DROP_OLD_FUNCTIONS = `
drop function if exists ${OLD_FUNCTIONS.map((name) => `meridian.${name}`).join(', ')};
do $$ begin
  if pg_get_function_result(to_regproc('meridian.refresh_claimed')) like '%statement%' then drop function meridian.refresh_claimed; end if;
end $$;`

/** Runs after the agent's script. Release 0.7.0 emptied a finished request, where later ones delete it and note its time. */
export const MIGRATE_REQUESTS = `
select setval('meridian.mixed_forgotten', greatest(max(at_ms), pg_sequence_last_value('meridian.mixed_forgotten')))
  from meridian.mixed_request where vote = 'yes' and document is null having count(*) > 0;`

/** The column is unused, so it may stay if a transaction of the application has read its table. */
const DROP_IS_OLD = `do $$ begin
  alter table meridian.fence drop if exists is_old;
exception when lock_not_available then null;
end $$`

/** The steps that come before and after those that upgrade the schema `meridian`. {@link assertUpgradable} comes first. */
export async function migrationSteps(db: Database): Promise<Record<'first' | 'last', Step[]>> {
  const { first, last } = await oldStreamSteps(db)
  return { first, last: [...last, { title: 'drop an unused column of the fence', sql: DROP_IS_OLD }] }
}
