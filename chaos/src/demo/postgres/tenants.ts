import { eventsOf } from '@meridian/history'
import type { EventOf } from '@meridian/history'
import { parseAddress, withDatabase } from '@meridian/postgres'
import type { DatabaseAddress } from '@meridian/postgres'
import { keyOfText, MeridianError } from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import { longestGaps } from '@meridian/drill/result/gaps'
import { outcomeOf } from '@meridian/drill/workload/postgres/sql-sessions'
import { recordStored, relocate } from '../../postgres/census.ts'
import type { Tenant } from '../../postgres/census.ts'
import { Relocator } from '../../postgres/relocator.ts'
import { clientIn, regionIn } from '../demo-context.ts'
import type { DemoContext } from '../demo-context.ts'
import { untilDone, waitUntil } from '@meridian/drill/wait-until'

/** A country with an application, which runs in the region nearest to its people. */
export interface Customer {
  readonly country: string
  readonly name: string
}

export const USA: Customer = { country: 'US', name: 'the USA' }
export const IRELAND: Customer = { country: 'IE', name: 'Ireland' }
export const INDONESIA: Customer = { country: 'ID', name: 'Indonesia' }
export const CUSTOMERS = [USA, IRELAND, INDONESIA] as const

export const PER_SECOND = 25
/** Transactions to wait for before and after each event. */
const ACKNOWLEDGED_MIN = 50

export function tenantOf({ plan }: DemoContext, { country, name }: Customer): Tenant & { readonly region: string } {
  const found = plan.find((each) => each.country === country)
  if (found !== undefined && found.places.length > 1) return found
  throw new MeridianError('INVALID_ARGUMENT', `the input has fewer than two places in ${name}: raise --places`)
}

export function rangesOf(
  context: DemoContext,
  seenFrom = context.world.regions[0]?.id ?? '',
): readonly RangeDescriptor[] {
  return clientIn(context, seenFrom).client.router.map.global.ranges.list(context.keyspace)
}

export function rangeOf(context: DemoContext, country: string, seenFrom?: string): RangeDescriptor {
  const found = rangesOf(context, seenFrom).findLast(({ start }) => start <= keyOfText(country))
  if (found === undefined) throw new MeridianError('NO_ROUTE', `no range has ${country}`)
  return found
}

/** The database of a region, without its proxy. */
export function databaseIn({ world }: DemoContext, region: string, user: string): DatabaseAddress {
  const { database } = regionIn(world, region)
  if (database === undefined) throw new MeridianError('CONFIG_INVALID', `${region} has no database`)
  return { ...parseAddress(database.url), user }
}

/** The proxy of a region, which leads to the owner of the country. */
export function proxyIn(context: DemoContext, region: string, country: string): DatabaseAddress {
  const hosts = [{ host: '127.0.0.1', port: regionIn(context.world, region).database?.proxyPort ?? 0 }]
  return { ...databaseIn(context, region, 'app'), hosts, database: `${context.keyspace}/${country}` }
}

/** @param act makes the ids of its transactions unique */
export function application(context: DemoContext, act: string, customer: Customer, region?: string): Relocator {
  const tenant = tenantOf(context, customer)
  const where = region ?? tenant.region
  const address = proxyIn(context, where, tenant.country)
  return new Relocator({
    ...context,
    name: `${act}-${tenant.country}-${where}`,
    address,
    tenant,
    perSecond: PER_SECOND,
  })
}

/** Waits until each application has got some more acknowledgements. */
export function moreWrites(context: DemoContext, what: string, applications: readonly Relocator[]): Promise<void> {
  const goals = applications.map((each) => ({ each, goal: each.acknowledged + ACKNOWLEDGED_MIN }))
  return waitUntil(context, what, () => goals.every(({ each, goal }) => each.acknowledged >= goal))
}

export const transactionsOf = ({ recorder }: DemoContext, { name }: Relocator): EventOf<'txn'>[] =>
  eventsOf(recorder.events, 'txn').filter(({ client }) => client === name)

/** The longest time without an acknowledgement between two times of the recorder, ms. */
export function pauseMs(context: DemoContext, of: Relocator, from: number, to: number): number {
  const writes = transactionsOf(context, of).map((txn) => ({ ...txn, range: txn.tenant }))
  return longestGaps(writes, from, to)[0]?.ms ?? 0
}

/** Records what the owners have, as an application in `region` reads it. */
export async function readCustomers(context: DemoContext, region: string): Promise<void> {
  for (const customer of CUSTOMERS) {
    await untilDone(context, `the rows of ${customer.name}`, () =>
      withDatabase(proxyIn(context, region, customer.country), (db) =>
        recordStored(db, context.recorder, tenantOf(context, customer)),
      ),
    )
  }
}

/** Sends a transaction to the database of a former owner, and prints the answer. */
export async function tryFormerOwner(context: DemoContext, customer: Customer, region: string): Promise<void> {
  const { country, places } = tenantOf(context, customer)
  const relocation = { country, id: `direct-${region}`, origin: places[0]?.id ?? 0, target: places[1]?.id ?? 0 }
  const outcome = await untilDone(context, `the database of ${region}`, () =>
    withDatabase(databaseIn(context, region, 'app'), (db) => outcomeOf(relocate(db, relocation))),
  )
  context.recorder.record({ kind: 'txn.direct', region, tenant: country, ...outcome })
  context.printer.text(`A client bypasses the proxy, and writes to ${customer.name} at its former owner, ${region}:`)
  context.printer.text(outcome.status === 'ok' ? 'COMMIT' : `ERROR: ${outcome.error}`, 2)
}

/** Waits until the owner of each range serves, and reports a complete copy at each of its standbys. */
export function standbysCopied(context: DemoContext): Promise<void> {
  const { world, signal } = context
  return untilDone(context, 'the standbys to copy the rows', async () => {
    const ranges = rangesOf(context)
    if (ranges.length === 0) throw new Error('the map lacks ranges')
    for (const [owner, owned] of Map.groupBy(ranges, (range) => range.owner)) {
      const agent = regionIn(world, owner).nodes[0]?.address ?? ''
      const positions = await clientIn(context, owner).client.nodes.positions(agent, { signal })
      const copies = positions.flatMap(({ role, replicas }) => (role === 'serving' ? replicas : []))
      const missing =
        owned.flatMap(({ standbys }) => standbys).length - copies.filter(({ copied }) => copied === 1).length
      if (missing > 0) throw new Error(`${missing} copies of ranges of ${owner} are not complete`)
    }
  })
}
