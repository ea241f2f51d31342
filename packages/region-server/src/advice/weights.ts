// Measures what a balance evens out: the size or the load of each tenant, and of each database.
import type { ListTenantTaxResponse } from '@meridian/protocol'
import { compareEnds, EMPTY_KEY, spanOfTenant } from '@meridian/topology'
import { askOwners } from '../tenants/ask-owners.ts'
import type { AskParts } from '../tenants/ask-owners.ts'
import type { TenantKeyspace } from '../tenants/keyspace.ts'
import type { AdviceFacts } from './advise.ts'
import type { WeighedTenant } from './balance-plan.ts'
import { MEASURED_MAX } from './facts.ts'
import { gapObjection, lengthOf } from './gains.ts'

export interface Weights {
  readonly tenants: readonly (Omit<WeighedTenant, 'targets'> & { readonly estimated: boolean })[]
  /** The weight of each database that belongs to none of these tenants. */
  readonly unnamed: ReadonlyMap<string, number>
}

/**
 * Weighs tenants by the bytes of their rows. Their share of the tables' files would not do: a file keeps its size when tenants
 * leave, so those that stay would seem to have grown.
 *
 * @returns a string if a database does not tell, which says why
 */
export async function weighBySize(
  server: AskParts,
  of: TenantKeyspace,
  regions: readonly string[],
  signal: AbortSignal,
): Promise<Weights | string> {
  const all = server.globalView.ranges.list(of.keyspace)
  const weigh = async (owner: string): Promise<Weights['tenants'] | string> => {
    const tenants: Weights['tenants'][number][] = []
    for (let ranges = all.filter((range) => range.owner === owner); ;) {
      const { found, unasked } = await askOwners(
        server,
        of,
        ranges,
        { limit: MEASURED_MAX, withRowBytes: true },
        signal,
      )
      if (unasked[0] !== undefined) return `${owner} did not report the sizes of its tenants: ${unasked[0].reason}`
      for (const { tenant, size, rowBytes } of found) {
        if (size === undefined || rowBytes === undefined) return `${owner} did not report the size of tenant ${tenant}`
        tenants.push({ tenant, owner, weight: rowBytes, bytes: size.bytes, estimated: !size.rowsExact })
      }
      const last = found[MEASURED_MAX - 1]
      const next = last === undefined ? EMPTY_KEY : spanOfTenant(of.type, last.tenant).end
      if (next === EMPTY_KEY) return tenants
      ranges = ranges
        .filter(({ end }) => compareEnds(end, next) > 0)
        .map((range) => (range.start < next ? { ...range, start: next } : range))
    }
  }
  const answers = await Promise.all(regions.map(weigh))
  const tenants = answers.flatMap((each) => (typeof each === 'string' ? [] : each))
  return answers.find((each) => typeof each === 'string') ?? { tenants, unnamed: new Map() }
}

/**
 * Weighs tenants by their transactions per second. All of a tenant's transactions count for its present owner, also those from
 * before a move.
 *
 * @returns a string if the load or a size is unknown, which says why
 */
export async function weighByLoad(
  tax: ListTenantTaxResponse,
  regions: readonly string[],
  sizesOf: AdviceFacts['sizesOf'],
): Promise<Weights | string> {
  const objection = gapObjection(tax)
  if (objection !== undefined) return objection
  if (!tax.traffic.some(({ owner, usage }) => regions.includes(owner) && (usage?.transactions ?? 0) > 0))
    return 'the proxies have counted no transaction in these databases'
  const seconds = Math.max(1, lengthOf(tax.window) / 1000)
  const unnamed = new Map<string, number>()
  const add = (owner: string, count: number): unknown => unnamed.set(owner, (unnamed.get(owner) ?? 0) + count)
  for (const { owner, usage } of tax.traffic) add(owner, usage?.transactions ?? 0)
  for (const { owner, usage } of tax.tenants.flatMap(({ flows }) => flows)) add(owner, -(usage?.transactions ?? 0))
  const own = tax.tenants.filter(({ owner }) => regions.includes(owner))
  const sizes = await sizesOf(own.map(({ tenant }) => tenant))
  const unmeasured = own.find(({ tenant }) => !sizes.has(tenant))
  if (unmeasured !== undefined) return `${unmeasured.owner} did not report the sizes of its tenants`
  return {
    tenants: own.map(({ tenant, owner, usage, estimated }) => {
      return { tenant, owner, weight: (usage?.transactions ?? 0) / seconds, bytes: sizes.get(tenant) ?? 0, estimated }
    }),
    unnamed: new Map(unnamed.entries().map(([owner, count]) => [owner, count / seconds])),
  }
}
