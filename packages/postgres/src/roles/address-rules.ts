import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'

// A database sees only the address of a proxy. So the proxies apply the rules of its pg_hba.conf to their own clients.

/** A line of pg_hba.conf for TCP connections to this database. */
export interface AddressRule {
  /** Null: with or without TLS. */
  readonly needsTls: boolean | null
  /** An IP address, a host name, `all`, `samehost` or `samenet`. */
  readonly address: string
  /** The length of the network's prefix, if `address` is an IP address. */
  readonly prefix: number | null
  /** Null: every role. */
  readonly roles: readonly string[] | null
  /** A password is enough. A proxy cannot check anything else, such as a certificate or a Kerberos ticket. */
  readonly admits: boolean
}

/** No database has this name, so its lines admit clients to the proxies without opening the database to them. */
export const PROXY_DATABASE = 'meridian_proxy'

/** SQL: an entry of a line, which may be a regular expression, matches the name. */
const names = (entry: string, name: string): string =>
  `case when ${entry} ~ '^/' then ${name} ~ substr(${entry}, 2) else ${entry} in ('all', ${name}) end`

/** SQL: as in pg_hba.conf, a superuser is a member only by a grant. */
const isMember = (group: string): string => `exists (with recursive held (id) as (
    select r.oid union select roleid from pg_auth_members join held on member = id)
  select from held join pg_roles g on g.oid = id where g.rolname = ${group})`

/** The body of `meridian.address_rules()`. Only a superuser may read the file, whose options can have passwords. */
export const ADDRESS_RULES_BODY: string = `
begin
  if exists (select from pg_hba_file_rules where type is null) then
    raise 'meridian: pg_hba.conf has an error; see the view pg_hba_file_rules';
  end if;
  return query select json_build_object(
      'needsTls', case type when 'hostssl' then true when 'hostnossl' then false end,
      'address', address,
      'prefix', case when netmask is not null then (select n from generate_series(0, masklen(address::inet)) n
        where host(netmask(set_masklen(address::inet, n))) = host(line.netmask::inet)) end,
      'roles', case when not (is_named and 'all' = any (user_name)) then array(select r.rolname from pg_roles r
        where rolcanlogin and (is_named or 'sameuser' = any (database) and r.rolname = current_database()
            or database && '{samerole, samegroup}' and ${isMember('current_database()')})
          and exists (select from unnest(user_name) u
            where case when u ~ '^[+]' then ${isMember('substr(u, 2)')} else ${names('u', 'r.rolname::text')} end)) end,
      'admits', auth_method in ('trust', 'password', 'md5', 'scram-sha-256') and coalesce(options::text, '') !~ 'clientcert=')
    from pg_hba_file_rules() with ordinality line,
      lateral (select exists (select from unnest(database) d
        where d = '${PROXY_DATABASE}' or ${names('d', 'current_database()::text')})) named (is_named)
    where type in ('host', 'hostssl', 'hostnossl', 'hostnogssenc') order by ordinality;
end`

/** Reads the rules in their order. Undefined if no superuser has installed the function, as on a managed service. */
export async function readAddressRules(db: Database): Promise<AddressRule[] | undefined> {
  if (!(await value(db, `select has_function_privilege(to_regproc('meridian.address_rules'), 'execute')`)))
    return undefined
  return (await rows<{ rule: AddressRule }>(db, 'select meridian.address_rules() as rule')).map(({ rule }) => rule)
}
