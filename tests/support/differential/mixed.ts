// Random transactions that write one tenant together with global rows and unique values.

import { seededRandom } from '@meridian/testkit'
import type { SeededRandom } from '@meridian/testkit'
import { LAST_ID } from './client.ts'
import { disturbed, PIPELINES, plain } from './generate.ts'
import type { Size } from './generate.ts'
import type { Limit } from './limits.ts'
import { FORMS } from './story.ts'
import type { Form, Region, Statement, Step, Story } from './story.ts'
import { TENANTS } from './world.ts'

const LOGINS = [undefined, undefined, ...TENANTS]
const PERSON = '(select id from people where email = $2)'
const DELETE_PERSON = 'delete from people where email = $1'

/** Returns a few statements that belong together. E-mail addresses and slugs are few, so some statements get 23505. */
function actionOf(random: SeededRandom, tenant: number, form: Form): Statement[] {
  const [amount, user] = [1 + random.int(99), 1 + random.int(3)]
  const [email, slug] = [`person ${random.int(8)}`, `slug ${random.int(4)}`]
  const ofTenant = [
    plain('update accounts set balance = balance + $2 where tenant = $1 and id = 1 returning balance', tenant, amount),
    plain('insert into payments (tenant, amount) values ($1, $2)', tenant, amount),
    plain('select balance from accounts where tenant = $1 and id = 2 for update', tenant),
    plain('insert into logs (tenant, what) values ($1, $2)', tenant, amount),
  ]
  const global = [
    plain('update users set logins = logins + $2 where id = $1 returning logins', user, amount),
    plain('insert into users as u values ($1, null, 1) on conflict (id) do update set logins = u.logins + 1', user + 1),
    // NULL confines no table, and a query string is judged as a whole.
    plain(
      `insert into logs (tenant, what) values (${form === 'one query' ? tenant : null}, $1) returning 'id of log ' || id`,
      amount,
    ),
    plain('insert into tokens (person) select id from people where email = $1', email),
    plain('update people set email = $2 where email = $1', email, `person ${8 + amount}`),
  ]
  const unique = [
    plain('insert into sites (tenant, slug) values ($1, $2)', tenant, slug),
    plain('insert into sites (tenant, slug) values ($1, $2)', tenant, slug),
    plain('update sites set slug = $2 where tenant = $1 and slug = $3', tenant, slug, `slug ${random.int(4)}`),
    plain(`delete from sites where tenant = $1 and slug like 'slug%'`, tenant),
  ]
  const signUp = [
    plain(`insert into people (email) values ($1) returning 'id ' || id`, email),
    // A driver that pipelines does not have the id yet.
    PIPELINES.includes(form)
      ? plain(`insert into seats (tenant, person) values ($1, ${PERSON}) returning 'id ' || person`, tenant, email)
      : plain(`insert into seats (tenant, person) values ($1, $2) returning 'id ' || person`, tenant, LAST_ID),
  ]
  const both = [
    plain('insert into seats (tenant, person) select $1, id from people where email = $2', tenant, email),
    plain(
      'with u as (update users set logins = logins + 1 where id = $2) update accounts set balance = balance - 1 where tenant = $1',
      tenant,
      user,
    ),
  ]
  const leave = [plain(`delete from seats where tenant = $1 and person = ${PERSON}`, tenant, email)]
  const single = [ofTenant, ofTenant, global, global, unique, unique, both, readsOf(tenant)]
  return random.pick([
    ...single.map((choice) => [{ ...random.pick(choice), isOptional: true }]),
    signUp,
    [...random.pick([leave, []]), plain(DELETE_PERSON, email)],
  ])
}

const readsOf = (tenant: number): Statement[] => [
  plain('select id, logins from users order by id'),
  plain('select email, seats, (select count(*) from tokens where person = p.id) from people p order by 1'),
  plain('select email from seats join people p on p.id = person where tenant = $1 order by 1', tenant),
  plain('select slug from sites where tenant = $1 order by 1', tenant),
  plain('select id, balance from accounts where tenant = $1 order by 1', tenant),
]

/** @param mayName the transaction may name its tenant, at any point */
function transactionOf(random: SeededRandom, tenant: number, form: Form, mayName: boolean): Statement[] {
  const action = (): Statement[] => actionOf(random, tenant, form)
  if (random.int(6) === 0) return action()
  const actions = Array.from({ length: 2 + random.int(3) }, action)
  const insert = (...statements: Statement[]): unknown => actions.splice(random.int(actions.length), 0, statements)
  if (random.int(3) === 0) insert(plain('savepoint s'), ...action(), plain(random.pick(['release s', 'rollback to s'])))
  if (mayName) insert(plain(`set local meridian.key = ${tenant}`))
  if (form !== 'one query' && random.int(8) === 0) insert(plain('select pg_advisory_xact_lock($1)', tenant))
  const begin = random.int(5) === 0 ? 'begin isolation level repeatable read' : 'begin'
  return [plain(begin), ...actions.flat(), plain(random.int(8) === 0 ? 'rollback' : 'commit')]
}

/** Returns the work of five sessions. The first names no tenant, the second names one in its transactions, and the others at login. */
export function mixedStory(seed: number, region: Region, size: Size): Story {
  const random = seededRandom(seed)
  const steps = Array.from({ length: size.works }, (): Step[] => {
    // Only the last tenant begins away from the home.
    const [tenant, form] = [random.pick([...TENANTS, 21, 21]), random.pick(FORMS)]
    const session = random.pick([0, 0, 1, LOGINS.indexOf(tenant)])
    const statements = transactionOf(random, tenant, form, session === 1)
    // A read right behind the commit must see its rows.
    if (form !== 'one query') statements.push({ ...random.pick(readsOf(tenant)), isOptional: true })
    // At the home, the cascade of a delete can write the home's own tenants.
    const deletes = statements.some(({ sql }) => sql === DELETE_PERSON)
    // A replay generates other ids for the rows that ROLLBACK TO has undone.
    const [start, end] = ['savepoint s', 'rollback to s'].map((text) => statements.findIndex(({ sql }) => sql === text))
    const undoesId = end !== -1 && statements.slice(start, end).some(({ sql }) => sql.includes(`'id `))
    const mayBeRefused: Limit[] = []
    if (deletes) mayBeRefused.push('two owners', 'old snapshot', 'no complete copy')
    if (undoesId) mayBeRefused.push('no replay')
    if (form === 'one query' && session === 1 && start !== -1) mayBeRefused.push('unclear tenant')
    const work: Step = { kind: 'work', session, form, statements, mayBeRefused }
    const freesSlug = statements.some(({ sql }) => /^(update|delete from) sites/.test(sql))
    return deletes || freesSlug ? [work, { kind: 'deletes' }] : [work]
  })
  return { region, logins: LOGINS, steps: disturbed(random, steps.flat(), size) }
}
