// A hint once led a refused job into a session without checks, where it deleted a live user. So these stories provoke each refusal,
// follow its hint, and compare what happens then with one PostgreSQL. Tenant 1 and the home are in `us`, and tenant 21 is in `eu`.

import type { Form, Region, Story, Work } from './story.ts'

/** The work of one session. */
interface Script {
  /** Statements, separated by a semicolon and a space. */
  readonly sql: string
  /** The tenant in the name of the database. */
  readonly login?: number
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

    { sql: REPEATABLE, login: 21, hint: /use READ COMMITTED.* meridian.max_age = '1h'/ },
    { sql: `${pay(1)}; begin; select 1; ${TOTAL}; commit; set meridian.max_age = '1h'; ${REPEATABLE}`, login: 21 },
  ],
  eu: [
    { sql: 'insert into payments (tenant, amount) values (21, 1), (21, 2)' },
    { sql: CLEAN_UP, hint: /names the lowest tenant.* meridian.regional = 'locks'/ },
    { sql: `${CLEAN_UP}; select id from users order by id`, login: 0 },
    { sql: 'notify news', hint: /meridian.regional = 'notify'/ },
    { sql: 'select from users for share', login: 21, hint: /meridian.regional = 'row-locks'/ },
    {
      sql: `set meridian.regional = 'locks, notify, row-locks'; select pg_advisory_xact_lock(1); notify news; select from users for share`,
      login: 21,
    },

    { sql: `begin; ${pay(21)}; ${LOGIN}; commit`, hint: /two transactions/ },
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
  ]
}

/** Returns the story of all hints and recipes for the proxy of one region. */
export function adviceStory(region: Region): Story {
  const scripts = [...HINTS[region], ...recipes(region === 'us' ? 21 : 1)]
  const steps = scripts.map(({ sql, form = 'simple', hint }, session): Work => {
    const statements = sql.split('; ').map((each) => ({ sql: each }))
    return { kind: 'work', session, form, statements, mayBeRefused: hint !== undefined, hint }
  })
  return { region, logins: scripts.map(({ login }) => login), steps }
}
