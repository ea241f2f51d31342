import type { PostgresServer } from '@meridian/postgres/testing'
import { MOVE_ABORTED } from './command-error.ts'
import { at } from './postgres-bank.ts'
import { startPostgresRegions } from './postgres-regions.ts'
import type { PostgresRegions, Site } from './postgres-regions.ts'

const SCHEMA = `
create table users (id int primary key);
create table orgs (tenant bigserial primary key);
create table members (tenant bigint, user_id int references users on delete cascade, primary key (tenant, user_id));
create table badges (tenant bigint, user_id int, primary key (tenant, user_id), foreign key (tenant, user_id) references members on delete cascade);
create table tickets (tenant bigint, id int, author int references users on delete set null, primary key (tenant, id));
create table tasks (tenant bigint, id int, holder int default null references users on delete set default, primary key (tenant, id));
create table bills (tenant bigint primary key, payer int);`
const USERS = [1, 2, 3, 4, 5]
const NAMED = `select array(select id from users order by 1) as users,
  array(select user_id from members union select user_id from badges union select author from tickets where author is not null
        union select holder from tasks where holder is not null order by 1) as named,
  (select count(*)::int from meridian.tombstone) as tombstones`

/** Where the tenants of `eu` begin. */
export const AWAY = 1_000_000

export interface People extends AsyncDisposable {
  readonly regions: PostgresRegions
  /** Until the site has the tombstone of the user. */
  arrived(site: Site, user: number): Promise<unknown>
  /** Until these sites have exactly these users, rows that refer to each and to no other, and so many tombstones. */
  swept(users: readonly number[], sites?: readonly Site[], tombstones?: number): Promise<unknown>
}

/** No foreign key can refuse the delete of a user, so that needs no other region. Users 1 to 5 are members of tenant 5, which is at the home in `us`, and of tenant {@link AWAY} in `eu`. */
export async function startPeople(servers: readonly PostgresServer[]): Promise<People> {
  await using stack = new AsyncDisposableStack()
  const regions = stack.use(
    await startPostgresRegions({
      servers,
      schema: SCHEMA,
      tables: ['orgs', 'members', 'badges', 'tickets', 'tasks', 'bills'],
      global: ['users'],
      agent: () => ({ limits: { deleteAfterMs: 1000, idleMs: 500 } }),
    }),
  )
  const { us, eu, until } = regions
  const swept: People['swept'] = (users, sites = regions.sites, tombstones = 0) =>
    until(`only the users ${users.join()} are left`, async () => {
      const wanted = JSON.stringify([{ users, named: users, tombstones }])
      for (const site of sites) if (JSON.stringify(await site.sql(NAMED)) !== wanted) return false
      return true
    })
  await regions.open()
  await regions.settled()
  await us.sql(`insert into users select unnest(array[${USERS.join()}]);
    insert into members select tenant, id from users, unnest(array[5, ${AWAY}]) tenant;
    insert into badges table members;
    insert into tickets select *, user_id from members;
    insert into tasks table tickets`)
  await regions.command(`shard split ${at(AWAY)}`)
  await until('the transfer', () => regions.command(`range transfer ${at(AWAY)} --to ${eu.name}`), MOVE_ABORTED)
  await regions.settled()
  await swept(USERS)
  const owned = stack.move()
  return {
    regions,
    swept,
    arrived: (site, user) =>
      until(`${site.name} has the tombstone`, async () => {
        return (await site.sql('select from meridian.tombstone where key = $1', [{ id: user }])).length > 0
      }),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}
