// Random work while `us` keeps no copy of tenant 21, and perhaps `eu` none of tenant 11.
// A refusal is no success here: whatever the manual promises must run.

import { seededRandom } from '@meridian/testkit'
import type { SeededRandom } from '@meridian/testkit'
import { PIPELINES, plain } from './generate.ts'
import { FORMS } from './story.ts'
import type { Statement, Step, Story } from './story.ts'
import { TENANTS } from './world.ts'

const slugOf = (tenant: number): string => `site ${tenant}`

const readsOf = (tenant: number): Statement[] => [
  plain('select id, balance, feeling from accounts where tenant = $1 order by id', tenant),
  plain('select tenant, visits from sites where slug = $1', slugOf(tenant)),
  plain('select sum(balance) from sites join accounts using (tenant) where slug = $1', slugOf(tenant)),
]

/** Reads whose values name no tenant, but whose rows belong to at most this one. Each tenant has a user with its number. */
const searchesOf = (tenant: number): Statement[] => [
  plain('select tenant, visits from sites where upper(slug) = upper($1)', slugOf(tenant)),
  plain('select count(*) from sites where slug ilike $1', 'no such%'),
  plain('select tenant from sites where slug = $1', 'no such site'),
  plain(
    'select u.id, visits from users u left join sites on tenant = u.id where name = $1 or name = $2',
    `owner ${tenant}`,
    'nobody',
  ),
  plain(
    'select sum(balance) from accounts where tenant in (select id from users where name = $1 union select tenant from sites where slug like $2)',
    'nobody',
    slugOf(tenant),
  ),
  plain(
    'select id from users u where lower(name) = $1 and not exists (select from payments where tenant = u.id)',
    `owner ${tenant}`,
  ),
]

const readsOfAll = (tenant: number): Statement[] => [
  plain('select tenant, sum(balance) from accounts group by 1 order by 1'),
  plain('select tenant, visits from sites where upper(slug) = upper($1)', slugOf(tenant)),
  plain('select u.id, logins, sum(balance) from users u join accounts using (id) group by 1 order by 1'),
  plain('select tenant from sites where slug = $1', 'no such site'),
]

const writesOf = (tenant: number, amount: number): Statement[] => [
  plain('update accounts set balance = balance + $1 where tenant = $2 and id = 1 returning balance', amount, tenant),
  plain('update sites set visits = visits + $1 where slug = $2', amount, slugOf(tenant)),
  plain('select visits from sites where slug = $1 for update', slugOf(tenant)),
  plain('insert into payments (tenant, amount) values ($1, $2)', tenant, amount),
  plain('update sites set visits = visits + $1 where upper(slug) = upper($2)', amount, slugOf(tenant)),
  plain('delete from payments using users u where tenant = u.id and name = $1', `owner ${tenant}`),
]

/** Returns the statements of a web request: it reads any tenants, and may then write one tenant, a global row or a job. */
function requestOf(random: SeededRandom, localTenant: number, hasCompleteCopy: boolean): Statement[] {
  const [tenant, amount] = [random.pick(TENANTS), 1 + random.int(99)]
  const reads = Array.from({ length: 1 + random.int(3) }, () =>
    random.pick([
      ...(hasCompleteCopy ? readsOfAll(tenant) : []),
      ...searchesOf(tenant),
      ...readsOf(random.pick(TENANTS)),
    ]),
  )
  const write = (who: number): Statement[] => [
    random.pick(writesOf(who, amount)),
    random.pick([...readsOf(who), ...searchesOf(who)]),
  ]
  const writes = random.pick([
    [],
    write(tenant),
    write(tenant),
    [plain('update users set logins = logins + $1 where id = 1', amount)],
    [plain('insert into jobs values ($1)', amount), ...write(localTenant)],
  ])
  if (random.int(3) === 0) return [...writes, ...reads]
  const begin =
    hasCompleteCopy && writes.length === 0 && random.int(2) === 0 ? 'begin isolation level repeatable read' : 'begin'
  const body = random.int(4) === 0 ? [plain('savepoint s'), ...reads, plain('release s')] : reads
  return [plain(begin), ...body, ...writes, plain('commit')]
}

/** Returns the requests of two sessions without a tenant. The stream to the complete copy lags now and then. */
export function restrictedStory(
  seed: number,
  region: Story['region'],
  requests: number,
  hasCompleteCopy = true,
): Story {
  const random = seededRandom(seed)
  const steps = Array.from({ length: requests }, (): Step[] => {
    const [form, statements] = [random.pick(FORMS), requestOf(random, region === 'us' ? 1 : 21, hasCompleteCopy)]
    const work: Step = {
      kind: 'work',
      session: random.int(2),
      form,
      statements,
      mayBeRefused: PIPELINES.includes(form),
    }
    return random.int(6) === 0 ? [{ kind: 'lag', region: 'eu', ms: 150 }, work] : [work]
  })
  const owners = TENANTS.map((tenant) =>
    plain(
      'insert into users values ($1, $2, 0) on conflict (id) do update set name = excluded.name',
      tenant,
      `owner ${tenant}`,
    ),
  )
  return {
    region,
    logins: [undefined, undefined],
    steps: [
      { kind: 'work', session: 0, form: 'simple', statements: owners, mayBeRefused: false },
      { kind: 'begin', condition: hasCompleteCopy ? 'restriction' : 'pair of restrictions' },
      ...steps.flat(),
    ],
  }
}
