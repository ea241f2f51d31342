import { NOTE_RESTART } from './worker-restart-sql.ts'

// Lets a standby recognize, in its own WAL, the global rows of a mixed transaction: one that writes a tenant in its own
// database, and global rows at the home, where it is prepared and then committed.
//
// Example: the home commits such a transaction, eu-west applies it, and a promotion at the home loses the commit, but not
// the PREPARE. The home then commits it again, so eu-west must not list it as lost (`streams/lost/lost-mixed.ts`).

/** The script is idempotent. */
export const APPLIED_MIXED_SQL = `
-- Each row is deleted by the transaction that inserts it, so only the WAL has it. "xid" is that of the tenant's half.
create table if not exists meridian.applied_mixed (request uuid primary key, xid text);

-- Runs in the transaction that is prepared at the home. Claims alone are never listed, so they need no name.
create or replace function meridian.name_mixed(request uuid, document jsonb) returns void language plpgsql as $$
declare
  sent tid;
begin
  if not jsonb_path_exists(document, '$.changes[*] ? (@.schema != "meridian" || @.table != "claim")') then return; end if;
  insert into meridian.signal values ('{}', jsonb_build_object('mixed', request, 'xid', document -> 'xid', 'held', document -> 'held'))
    returning ctid into sent;
  delete from meridian.signal where ctid = sent;
end $$;

create or replace function meridian.at_mixed() returns trigger language plpgsql as $$
declare
  own text := meridian.own_stream();
  noted tid;
begin
  if own = '-' then return null; end if;
  ${NOTE_RESTART}
  insert into meridian.applied_mixed values ((new.news ->> 'mixed')::uuid, new.news ->> 'xid') returning ctid into noted;
  delete from meridian.applied_mixed where ctid = noted;
  -- If this database is the origin, its foreign keys and readers see the global rows from this commit on.
  delete from meridian.due_reference where request = (new.news ->> 'mixed')::uuid;
  -- After a takeover, the former home's stream brings this news without the rows.
  perform meridian.end_hold((new.news ->> 'mixed')::uuid) from meridian.copy where start_key = '' and stream = own;
  return null;
end $$;
create or replace trigger at_mixed before insert on meridian.signal for each row when (new.news ? 'mixed') execute function meridian.at_mixed();
alter table meridian.signal enable replica trigger at_mixed;
`
