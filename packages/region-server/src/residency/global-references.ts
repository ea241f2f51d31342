import type { GlobalReferences, KeySpan } from '@meridian/protocol'
import { allowedRegions, counted, EMPTY_KEY, mayHold, messageOf } from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import { agentIn } from '../tenants/ask-owners.ts'
import type { AskParts } from '../tenants/ask-owners.ts'
import { spanOf } from './find-copies.ts'

// Finds the global rows of PostgreSQL that refer to restricted tenants. No rule of a tenant moves such a row, so it stays in
// every region that has the global rows, and the tenant's own rows are not all of its data.

/** Time limits, ms. Together they stay below the usual limit of a call. */
const WAIT_MS = { owner: 4500, others: 1500 }

type TableCounts = GlobalReferences['tables']

/**
 * Returns, for each range, the global rows that refer to its tenants from regions that its rule forbids. An entry is undefined
 * if there are none, and has `unknown` if they could not be counted.
 *
 * @param ranges in order of keyspace and start
 */
export async function findGlobalReferences(
  server: AskParts,
  ranges: readonly RangeDescriptor[],
  signal: AbortSignal,
): Promise<(GlobalReferences | undefined)[]> {
  const found = new Map<RangeDescriptor, GlobalReferences>()
  const exposed = ranges.flatMap((range) => {
    const home = range.pool === undefined ? undefined : server.globalView.ranges.find(range.keyspace, EMPTY_KEY)
    if (home === undefined || allowedRegions(range) === undefined) return []
    const holders = [home.owner, ...home.standbys]
    const regions = holders.filter((region) => !mayHold(range, region))
    return regions.length === 0 ? [] : [{ range, holders, regions }]
  })
  const groups = Map.groupBy(exposed, ({ range }) => `${range.keyspace} ${range.owner}`)
  const asked = [...groups.values()].map(async (group) => {
    const [first] = group
    if (first === undefined) return
    const spans = group.map(({ range }) => spanOf(range))
    const counts = await countAt(server, first.range, first.holders, spans, signal)
    for (const [at, { range, regions }] of group.entries()) {
      if (typeof counts === 'string') found.set(range, { tables: [], regions, unknown: counts })
      else if (counts.has(at)) found.set(range, { tables: counts.get(at) ?? [], regions, unknown: '' })
    }
  })
  await Promise.all(asked)
  return ranges.map((range) => found.get(range))
}

/**
 * Asks the owner's database. If that fails, another one can answer if it has a copy of the tenants, or knows that no foreign
 * key leads from global rows to tenants.
 *
 * @returns the counts by the index of their span, or why the owner has not answered
 */
async function countAt(
  server: AskParts,
  range: RangeDescriptor,
  holders: readonly RegionId[],
  spans: KeySpan[],
  signal: AbortSignal,
): Promise<Map<number, TableCounts> | string> {
  const ask = async (region: RegionId, timeoutMs: number): Promise<Map<number, TableCounts>> => {
    const request = { keyspace: range.keyspace, spans }
    const { counts } = await agentIn(server, region, range).countGlobalReferences(request, { timeoutMs, signal })
    const bySpan = [...Map.groupBy(counts, ({ span }) => span)]
    return new Map(bySpan.map(([span, ofSpan]) => [span, ofSpan.map(({ table, rows }) => ({ table, rows }))]))
  }
  try {
    return await ask(range.owner, WAIT_MS.owner)
  } catch (error) {
    const others = holders.filter((region) => region !== range.owner).map((region) => ask(region, WAIT_MS.others))
    return await Promise.any(others).catch(() => `${range.owner}: ${messageOf(error)}`)
  }
}

/** Adds up the results of {@link findGlobalReferences}. */
export function sumReferences(all: readonly (GlobalReferences | undefined)[]): GlobalReferences | undefined {
  const found = all.filter((each) => each !== undefined)
  if (found.length === 0) return undefined
  const byTable = Map.groupBy(
    found.flatMap(({ tables }) => tables),
    ({ table }) => table,
  )
  return {
    tables: [...byTable].map(([table, counts]) => ({ table, rows: counts.reduce((sum, { rows }) => sum + rows, 0) })),
    regions: [...new Set(found.flatMap(({ regions }) => regions))],
    unknown: found.find(({ unknown }) => unknown !== '')?.unknown ?? '',
  }
}

/** What a command that restricts tenants says about these rows. */
export function referenceWarnings(references: GlobalReferences | undefined): string[] {
  const { tables = [], regions = [], unknown = '' } = references ?? {}
  return [
    ...tables.map(
      ({ table, rows }) =>
        `${counted(rows, 'global row')} of ${table} with a foreign key to restricted rows will stay in ${regions.join(', ')}, so meridian residency report will call the rule violated`,
    ),
    ...(unknown === ''
      ? []
      : [
          `not known whether global rows with a foreign key to restricted rows will stay in ${regions.join(', ')}: ${unknown}`,
        ]),
  ]
}
