// A hint once led a refused job into a session without checks, where it deleted a live user. So these stories provoke each refusal,
// follow its hint, and compare what happens then with one PostgreSQL. Tenant 1 and the home are in `us`, and tenant 21 is in `eu`.

import type { Condition, Form, ProxyName, Region, Step, Story } from './story.ts'

/** The work of one session. */
interface Script {
  /** Statements, separated by a semicolon and a space. */
  readonly sql: string
  /** The tenant in the name of the database. */
  readonly login?: number
  readonly proxy?: ProxyName
  readonly form?: Form
  /** The work must be refused with this hint. Without one, it must get the oracle's answers. */
  readonly hint?: RegExp
}

const pay = (tenant: number): string => `update accounts set balance = balance + 1 where tenant = ${tenant}`
const named = (tenant: number, sql: string): string => `begin; set local meridian.key = ${tenant}; ${sql}; commit`
const TOTAL = 'select sum(balance) from accounts'
const LOGIN = 'update users set logins = logins + 1 where id = 1'
const JOB = 'insert into jobs values (1)'
const NEXT_ID = `select nextval('payments_id_seq') > 0`
const NEW_PAYMENT = 'insert into payments (tenant, amount) values (21, 7)'
const CLEAN_UP =
  'select pg_advisory_xact_lock(1); delete from users u where not exists (select from payments where amount = u.id)'
const REPEATABLE = `begin isolation level repeatable read; select 1; ${TOTAL}; commit`
const SERIALIZABLE = 'begin isolation level serializable'
const BALANCE = 'select sum(balance) from accounts where tenant = 21'
const APART = /Confine each .* in a transaction of its own/
const OWNED = `set meridian.rows = 'owned'; select count(*) from accounts where meridian.owns(tenant) and tenant < 21`

/** Each refusal is followed by the remedies that its hint names. */
const HINTS: Readonly<Record<Region, readonly Script[]>> = {
  us: [
    { sql: 'select from accounts for update', hint: /Confine each tenant table.* meridian.rows = 'owned'/ },
    { sql: named(1, 'select from accounts for update'), hint: /Confine each tenant table/ },
    { sql: 'select from accounts where tenant = 21 for update' },
    { sql: `set meridian.rows = 'owned'; select from accounts where meridian.owns(tenant) and tenant < 21 for update` },

    { sql: `select run('${pay(21)}')`, hint: /by SET LOCAL meridian.key. Declare a function .* STABLE/ },
    { sql: `${named(21, `select run('${pay(21)}')`)}; select report('${TOTAL}')` },

    { sql: `begin; ${pay(1)}; ${pay(21)}; commit`, hint: /a transaction for each tenant|two transactions/ },
    { sql: `begin; ${pay(1)}; select take(21); commit`, hint: /Use two transactions, or keep/ },
    { sql: `${pay(1)}; ${pay(21)}; select take(21); ${TOTAL}` },

    { sql: `begin; ${JOB}; ${pay(21)}; commit`, hint: /Use two transactions, or the proxy of the region/ },
    { sql: named(21, `${pay(21)}; ${JOB}`), hint: /a transaction that names no tenant/ },
    { sql: `${named(21, pay(21))}; ${JOB}; table jobs` },

    { sql: NEXT_ID, hint: /name the tenant first.* meridian.regional = 'ids'/ },
    { sql: `${named(21, NEXT_ID)}; set meridian.regional = 'ids'; ${NEXT_ID}` },

    { sql: `${NEW_PAYMENT}; select lastval() > 0`, hint: /RETURNING, or ask for the id in the transaction/ },
    { sql: `begin; ${NEW_PAYMENT} returning 'id ' || id; select 'id ' || lastval(); commit` },

    { sql: `create temp table kept (n int); ${pay(21)}`, hint: /one whose login names the tenant/ },
    { sql: `create temp table kept (n int); ${pay(21)}`, login: 21 },

    { sql: `do 'begin ${pay(21)};end'`, hint: /Begin it with SET LOCAL meridian.key/ },
    { sql: named(21, `do 'begin ${pay(21)};end'`) },

    { sql: `begin; ${pay(21)}; commit; select 1`, form: 'one query', hint: /as a query of its own/ },
    { sql: `begin; ${pay(21)}; commit`, form: 'one query' },

    { sql: REPEATABLE, login: 21 },
    {
      sql: REPEATABLE.replace('select 1', `${pay(21)} returning 1`),
      login: 21,
      hint: /use READ COMMITTED.* meridian.max_age = '1h'/,
    },
    { sql: `${pay(1)}; begin; select 1; ${TOTAL}; commit; set meridian.max_age = '1h'; ${REPEATABLE}`, login: 21 },

    { sql: `begin; ${pay(1)}; set local meridian.key = 21; commit`, hint: /before the transaction's first write/ },
    { sql: `select set_tenant(21); ${pay(21)}`, form: 'one query', hint: /as a query of its own, before/ },
    { sql: `/* meridian.key: */ ${pay(21)}`, hint: /In a comment, write meridian.key='/ },
    { sql: `${named(1, pay(1))}; begin; ${TOTAL}; select set_tenant(21); ${pay(21)}; commit` },
    {
      sql: `${SERIALIZABLE}; ${LOGIN}; set local meridian.key = 21; commit`,
      hint: /Use two transactions, or move the tenant/,
    },
    { sql: `begin; ${LOGIN}; set local meridian.key = 21; commit` },
    { sql: `${LOGIN}; ${named(21, pay(21))}; begin; ${LOGIN}; set local meridian.key = 11; ${pay(11)}; commit` },

    {
      sql: `begin; savepoint s; set local meridian.key = 21; rollback to s;${pay(21)}; commit`,
      hint: /Name the tenant before the savepoint/,
    },
    { sql: named(21, `savepoint s; ${pay(21)}; rollback to s;${pay(21)}; ${BALANCE}`) },

    { sql: `set meridian.max_age = 'long'; ${TOTAL}`, hint: /as in: SET meridian.max_age = '1h'/ },
    { sql: `set meridian.rows = 'mine'; ${pay(1)}`, hint: /Set it to 'owned' or 'all'/ },
    { sql: `set meridian.max_age = '1h'; set meridian.rows = 'all'; ${pay(21)}; ${TOTAL}` },

    { sql: 'update accounts set tenant = 21, id = 4 where tenant = 1 and id = 3', hint: /insert a new row and delete/ },
    { sql: 'insert into accounts values (21, 4, 9); delete from accounts where tenant = 1 and id = 3' },
    { sql: 'update accounts set tenant = 11, id = 4 where tenant = 1 and id = 2' },

    {
      sql: `begin; ${LOGIN}; select pg_sleep(0.05), (${TOTAL}); insert into logs (tenant) select 20 + 1; commit`,
      form: 'one query',
    },
    { sql: `set default_transaction_isolation = 'repeatable read'; ${pay(21)}; ${pay(1)}`, form: 'named' },

    { sql: 'truncate payments', hint: /Use DELETE/ },
    { sql: 'delete from payments' },
    { sql: 'begin; lock accounts; commit', hint: /Confine each tenant table/ },
    { sql: 'select xmin from accounts', hint: /Confine each tenant table/ },
    { sql: 'select meridian.owns(tenant), xmin is null from accounts where tenant = 21' },

    { sql: 'create temp view mine as table accounts; select from mine for update', hint: /Name the tenant that it/ },
    {
      sql: 'create temp view mine as table accounts; select meridian.owns(tenant) from mine where tenant = 21 for update',
      login: 21,
    },
    { sql: 'create temp table kept (n int); select from kept for update; delete from kept' },
  ],
  eu: [
    { sql: 'update jobs set n = 1', hint: /meridian.regional = 'notify'/ },
    { sql: `set meridian.regional = 'notify'; update jobs set n = 1` },
    { sql: named(1, JOB), hint: /meridian.regional = 'tables'/ },
    {
      sql: `set meridian.regional = 'tables'; ${named(1, `${pay(1)}; ${JOB}`)}; ${named(1, 'delete from jobs returning n')}`,
    },

    { sql: `begin; select take(21); ${LOGIN}; commit`, login: 21 },
    { sql: `${SERIALIZABLE}; select take(21); ${LOGIN}; commit`, login: 21, hint: /Use two transactions, or keep/ },
    {
      sql: `${SERIALIZABLE}; select from accounts where tenant = 21 for update; ${LOGIN}; commit`,
      login: 21,
      hint: /in a transaction of their own/,
    },
    { sql: `select take(21); ${LOGIN}`, login: 21 },

    { sql: 'insert into payments (tenant, amount) values (21, 1), (21, 2)' },
    {
      sql: 'select pg_advisory_xact_lock(id) from users',
      hint: /names the lowest tenant.* meridian.regional = 'locks'/,
    },
    { sql: 'select pg_advisory_xact_lock(id) from users', login: 0 },
    { sql: CLEAN_UP },
    { sql: `${CLEAN_UP}; select id from users order by id`, login: 0 },
    { sql: 'notify news', hint: /meridian.regional = 'notify'/ },
    { sql: 'select from users for share', login: 21, hint: /meridian.regional = 'row-locks'/ },
    {
      sql: `set meridian.regional = 'locks, notify, row-locks'; select pg_advisory_xact_lock(1); notify news; select from users for share`,
      login: 21,
    },

    { sql: `${SERIALIZABLE}; ${pay(21)}; ${LOGIN}; commit`, hint: /lower isolation level.* two transactions/ },
    {
      sql: `begin; ${pay(21)}; ${LOGIN}; commit; select 1`,
      login: 21,
      form: 'one query',
      hint: /as a query of its own/,
    },
    { sql: `begin; ${pay(21)}; select from users for update; commit`, hint: /two transactions/ },
    { sql: `begin; ${LOGIN}; ${pay(21)}; ${pay(1)}; commit`, hint: /a transaction for each tenant|two transactions/ },
    { sql: `begin; ${pay(21)}; ${LOGIN}; commit` },
    { sql: `begin; ${LOGIN}; select from accounts where tenant = 21 for update; commit`, login: 21, form: 'one sync' },
    { sql: `begin; ${JOB}; ${LOGIN}; commit`, hint: /a transaction of its own/ },
    { sql: `begin; ${JOB}; ${pay(21)}; commit; ${LOGIN}` },

    { sql: `do 'begin ${LOGIN};end'`, hint: /For global rows, name the lowest tenant/ },
    { sql: named(0, `do 'begin ${LOGIN};end'`) },
  ],
}

/** The manual's ways to name a tenant, each with work on that tenant and a read of the others. */
function recipes(tenant: number): Script[] {
  const work = `${pay(tenant)}; select take(${tenant}); ${TOTAL}`
  return [
    { sql: work },
    { sql: work, login: tenant },
    { sql: `set meridian.key = ${tenant}; ${work}` },
    { sql: `begin; /* meridian.key='${tenant}' */ ${work}; commit` },
    // The helper for Rails sends the first of these. Those for Django, Prisma and SQLAlchemy send the second.
    { sql: named(tenant, work) },
    { sql: `begin; select set_config('meridian.key', '${tenant}', true); ${work}; commit`, form: 'unnamed' },
    // PgBouncer in transaction mode gives one session to clients of different tenants, and to clients without one.
    {
      sql: [named(tenant, work), named(11, 'select take(11)'), work, 'discard all', named(tenant, work)].join('; '),
      form: 'named',
    },
    // Code that a statement runs must reach the owner too.
    {
      sql: `select take_checked(${tenant}); call pay(${tenant}); update balances set balance = 5 where tenant = ${tenant}; ${TOTAL}`,
    },
    {
      sql: `begin; declare c cursor for select meridian.owns(tenant) from accounts where tenant = ${tenant} and id = 1 for update; fetch c; update accounts set balance = 6 where current of c; commit`,
    },
    { sql: `prepare p (bigint) as select take($1); execute p(${tenant})`, login: tenant },
  ]
}

/** The manual's recipes for a global row to which tenants of two regions refer, and for a queue in a tenant table. */
const CASCADES: readonly Script[] = [
  {
    sql: 'insert into teams values (0), (1); insert into members values (21, 1, 1), (21, 2, 1)',
  },
  { sql: 'update teams set id = 2 where id = 0', hint: /Insert a new row, let the tenants refer to that/ },
  {
    sql: 'insert into teams values (2); insert into members values (1, 1, 2); update members set team = 2 where tenant = 21; delete from teams where id = 1',
  },
  {
    sql: `set meridian.rows = 'owned'; delete from members where (tenant, id) = (select tenant, id from members
      where meridian.owns(tenant) order by id desc limit 1 for update skip locked) returning *`,
    proxy: 'eu',
  },
  { sql: 'begin; delete from members where team = 2; delete from teams; commit', hint: /delete only that/ },
  { sql: 'begin; delete from teams; insert into teams values (2); commit', hint: /Use another key/ },
  { sql: 'begin; delete from teams; insert into teams values (3); commit' },
]

/** The refusals that the proxy of `us` gives under each condition, and their remedies. */
const CONDITIONS: Readonly<Record<Condition, readonly Script[]>> = {
  outage: [
    { sql: pay(21) },
    { sql: TOTAL, proxy: 'impatient', hint: /See meridian status. Confine each .* meridian.max_age = '1h'/ },
    { sql: `${BALANCE}; set meridian.max_age = '1h'; select count(*) from accounts` },
  ],
  restriction: [
    { sql: pay(21) },
    { sql: `${pay(1)}; ${TOTAL}; ${pay(1)}; ${REPEATABLE}` },
    { sql: `${pay(1)}; ${TOTAL}; ${pay(1)}; ${REPEATABLE}`, login: 1 },
    { sql: `begin; ${pay(1)}; ${TOTAL}; commit`, hint: APART },
    { sql: `begin; with paid as (${pay(1)}) select; ${TOTAL}; commit`, hint: APART },
    { sql: `begin; ${JOB}; ${TOTAL}; commit`, hint: APART },
    { sql: `begin isolation level repeatable read; ${TOTAL}; ${pay(1)}; commit`, hint: APART },
    { sql: `declare c cursor with hold for ${TOTAL}`, hint: APART },
    { sql: `declare c cursor with hold for ${BALANCE}`, hint: /in a transaction of its own/ },
    { sql: `begin; ${TOTAL}; declare c cursor with hold for ${TOTAL} where tenant = 1; commit; fetch c` },
    { sql: `begin; declare c cursor for ${TOTAL}; fetch c; commit` },
    { sql: `update accounts set balance = (${TOTAL}) where tenant = 1`, hint: APART },
    { sql: 'update accounts set balance = 0 where tenant + 0 = 1', hint: APART },
    { sql: 'update accounts set balance = 0 where tenant + 0 = 21' },
    { sql: `create temp table kept (n int); ${TOTAL}`, hint: /Use another connection/ },
    { sql: `${BALANCE}; select take_checked(21)` },
    { sql: TOTAL, proxy: 'eu' },
    { sql: `begin; ${pay(1)}; ${TOTAL}; commit`, proxy: 'eu', hint: APART },
    { sql: `begin; ${pay(1)}; ${TOTAL} where tenant = 1; commit`, proxy: 'eu' },
    { sql: `${TOTAL} where meridian.owns(tenant)`, hint: /meridian.rows = 'owned'/ },
    { sql: OWNED },
    { sql: named(1, `${TOTAL}; select meridian.owns(tenant) from accounts where tenant = 1`) },
    { sql: `begin isolation level repeatable read; ${BALANCE}; ${TOTAL}; commit` },
    { sql: `begin; ${LOGIN}; ${BALANCE}; rollback`, login: 21 },
    { sql: `begin; ${BALANCE}; ${LOGIN}; ${pay(21)}; commit`, login: 21 },
    { sql: `begin; savepoint s; ${pay(21)}; rollback to s; ${LOGIN}; commit` },
    { sql: `begin; delete from users where id = 99; ${pay(21)}; commit` },
    { sql: `begin; ${pay(1)}; ${BALANCE}; commit`, hint: /^Use two transactions/ },
    { sql: `${pay(1)}; ${BALANCE}` },
  ],
}

function storyOf(region: Region, scripts: readonly (Script | Step)[]): Story {
  const steps = scripts.map((script, session): Step => {
    if ('kind' in script) return script
    const { sql, form = 'simple', hint, proxy } = script
    const statements = sql.split('; ').map((each) => ({ sql: each }))
    return { kind: 'work', session, proxy, form, statements, mayBeRefused: hint !== undefined, hint }
  })
  return { region, logins: scripts.map((script) => ('kind' in script ? undefined : script.login)), steps }
}

/** Returns the story of the hints and recipes for the proxy of one region, while every copy is complete. */
export const adviceStory = (region: Region): Story =>
  storyOf(region, [...HINTS[region], ...(region === 'us' ? [...recipes(21), ...CASCADES] : recipes(1))])

/** Returns the story of the hints under a condition. Its first read gives the proxy a copy lease, which must not outlast the copy. */
export const conditionStory = (condition: Condition): Story =>
  storyOf('us', [{ sql: TOTAL }, { kind: 'begin', condition }, ...CONDITIONS[condition], { kind: 'end', condition }])
