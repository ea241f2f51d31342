/**
 * Keeps the user's backups working after `meridian postgres install`. `pg_dump` locks and reads every table, so a role that
 * dumped the database before now needs SELECT in the schema `meridian`.
 *
 * That schema holds tenants' data, such as the transactions that a failover has lost. So only two kinds of roles get the
 * grant: the owners of the replicated tables, who can act as Meridian's role (the agent) anyway, and the owner of the
 * database, if it can read all their rows. The SQL must run after `meridian.listed_table` is filled, and can be repeated.
 */
export const DUMP_RIGHTS_SQL = `
do $$
declare
  agent regrole := (select relowner from pg_class where oid = 'meridian.installation'::regclass);
  reader regrole;
  object text;
begin
  for reader in
    with listed as (select c.* from meridian.listed_table join pg_class c on c.oid = relation
                    where tenant_column is not null and relnamespace <> 'meridian'::regnamespace)
    select relowner from listed
    union select datdba from pg_database where datname = current_database()
      and not exists (select from listed where relrowsecurity or not has_table_privilege(datdba, listed.oid, 'select'))
    except select oid from pg_roles where pg_has_role(oid, agent, 'usage')
  loop
    for object in select oid::regclass from pg_class where relnamespace = 'meridian'::regnamespace and relkind in ('r', 'S')
        and relowner = agent and not has_table_privilege(reader, oid, 'select') loop
      execute format('grant select on %s to %s', object, reader);
    end loop;
    foreach object in array array['tables', 'sequences'] loop
      execute format('alter default privileges for role %s in schema meridian grant select on %s to %s', agent, object, reader);
    end loop;
  end loop;
end $$;`
