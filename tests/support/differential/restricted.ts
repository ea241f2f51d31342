// Random work while `us` keeps no copy of tenant 21. A refusal is no success here: whatever the manual promises must run.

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
]

/** Returns the statements of a web request: it reads any tenants, and may then write one tenant, a global row or a job. */
function requestOf(random: SeededRandom, localTenant: number): Statement[] {
  const [tenant, amount] = [random.pick(TENANTS), 1 + random.int(99)]
  const reads = Array.from({ length: 1 + random.int(3) }, () =>
    random.pick([...readsOfAll(tenant), ...readsOf(random.pick(TENANTS))]),
  )
  const write = (who: number): Statement[] => [random.pick(writesOf(who, amount)), random.pick(readsOf(who))]
  const writes = random.pick([
    [],
    write(tenant),
    write(tenant),
    [plain('update users set logins = logins + $1 where id = 1', amount)],
    [plain('insert into jobs values ($1)', amount), ...write(localTenant)],
  ])
  if (random.int(3) === 0) return [...writes, ...reads]
  const begin = writes.length === 0 && random.int(2) === 0 ? 'begin isolation level repeatable read' : 'begin'
  const body = random.int(4) === 0 ? [plain('savepoint s'), ...reads, plain('release s')] : reads
  return [plain(begin), ...body, ...writes, plain('commit')]
}

/** Returns the requests of two sessions without a tenant. The stream to the complete copy lags now and then. */
export function restrictedStory(seed: number, region: Story['region'], requests: number): Story {
  const random = seededRandom(seed)
  const steps = Array.from({ length: requests }, (): Step[] => {
    const [form, statements] = [random.pick(FORMS), requestOf(random, region === 'us' ? 1 : 21)]
    const work: Step = {
      kind: 'work',
      session: random.int(2),
      form,
      statements,
      mayBeRefused: PIPELINES.includes(form),
    }
    return random.int(6) === 0 ? [{ kind: 'lag', region: 'eu', ms: 150 }, work] : [work]
  })
  return {
    region,
    logins: [undefined, undefined],
    steps: [{ kind: 'begin', condition: 'restriction' }, ...steps.flat()],
  }
}
