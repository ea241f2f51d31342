import { join, relative } from 'node:path'
import { untilDone } from '@meridian/drill/wait-until'
import type { ListTenantTaxResponse } from '@meridian/protocol'
import type { DemoContext } from '../demo-context.ts'
import { askCommand, showAnswer } from '../user-commands.ts'
import { CUSTOMERS, tenantOf } from './tenants.ts'

/** Long enough for a report of each proxy, and short enough to leave out the time before the moves. */
const RECENT = '--since 6s'
/** For each transaction. Above it, the window still has the pause of a move. */
const HOLD_MS_MAX = 10

/** Shows the tax once the proxies have reported all customers. @param isMoved only when none has a distant owner any more */
export async function showTax(context: DemoContext, isMoved: boolean): Promise<void> {
  const line = `tax tenants ${context.keyspace}${isMoved ? ` ${RECENT}` : ''}`
  await untilDone(context, 'the counts of the proxies', async () => {
    const { tenants } = await askCommand<ListTenantTaxResponse>(context, line)
    for (const { country } of CUSTOMERS) {
      const { usage, flows = [], lostMs = 0 } = tenants.find(({ tenant }) => tenant === country) ?? {}
      if (!usage?.transactions) throw new Error(`no transaction of ${country} is counted`)
      if (isMoved && flows.some(({ clientRegion, owner }) => clientRegion !== owner))
        throw new Error(`transactions of ${country} still cross regions`)
      if (isMoved && lostMs > HOLD_MS_MAX * usage.transactions) throw new Error(`${country} was held a moment ago`)
    }
  })
  await showAnswer(context, line)
}

/** Shows the advice once it leads each customer to the region of its application. @returns the file of the plan */
export async function showAdvice(context: DemoContext): Promise<string> {
  const { keyspace, world } = context
  const file = relative('.', join(world.dataDir, 'plan.csv'))
  const wanted = CUSTOMERS.map((customer) => tenantOf(context, customer))
    .filter(({ region }) => region !== world.regions[0]?.id)
    .map(({ country, region }) => `${country} to ${region}`)
  await untilDone(context, `the advice to move ${wanted.join(' and ')}`, async () => {
    const { moves } = await askCommand<{ moves: { tenant: string; to: string }[] }>(
      context,
      `tenant advise ${keyspace}`,
    )
    const advised = moves.map(({ tenant, to }) => `${tenant} to ${to}`)
    if (String(advised.toSorted()) !== String(wanted.toSorted()))
      throw new Error(`it is: ${advised.join(', ') || 'none'}`)
  })
  await showAnswer(context, `tenant advise ${keyspace} --out "${file}" --quiet`)
  return file
}
