import type { Directory, DirectoryTable, GlobalReferences, KeySpan } from '@meridian/protocol'
import { allowedRegions, counted, EMPTY_KEY, mayHold, messageOf } from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import { agentIn } from '../tenants/ask-owners.ts'
import type { AskParts } from '../tenants/ask-owners.ts'
import { spanOf } from './find-copies.ts'

// Finds what restricted tenants of PostgreSQL have in the global tables. No rule of a tenant moves a global row, so it stays in
// every region that has the global rows. There are two kinds:
//
// - The rows of directory tables, such as memberships. The operator has chosen these tables, so they are only named.
// - Other global rows with a foreign key to a restricted tenant. They may be its data too, so they violate the rule.

/** Time limits, ms. Together they stay below the usual limit of a call. */
const WAIT_MS = { owner: 4500, others: 1500 }

type TableCounts = GlobalReferences['tables']

/** What forbidden regions store of some tenants. A field is undefined if there is nothing of its kind. */
export interface GlobalRows {
  /** It has `unknown` if the rows could not be counted. */
  readonly globalReferences: GlobalReferences | undefined
  readonly directory: Directory | undefined
}

interface Answer {
  /** By the index of their span. */
  readonly counts: ReadonlyMap<number, TableCounts>
  readonly directory: DirectoryTable[]
  /** Why the counts are missing, or empty. */
  readonly unknown: string
}

/**
 * Returns, for each range, its global rows in the regions that its rule forbids.
 *
 * @param ranges in order of keyspace and start
 */
export async function findGlobalRows(
  server: AskParts,
  ranges: readonly RangeDescriptor[],
  signal: AbortSignal,
): Promise<(GlobalRows | undefined)[]> {
  const found = new Map<RangeDescriptor, GlobalRows>()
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
    const { counts, directory, unknown } = await countAt(server, first.range, first.holders, spans, signal)
    for (const [at, { range, regions }] of group.entries())
      found.set(range, {
        globalReferences: counts.has(at) || unknown ? { tables: counts.get(at) ?? [], regions, unknown } : undefined,
        directory: directory.length === 0 ? undefined : { tables: directory, regions },
      })
  })
  await Promise.all(asked)
  return ranges.map((range) => found.get(range))
}

/**
 * Asks the owner's database. If that fails, another one can answer if it has a copy of the tenants, or knows that no foreign
 * key leads from global rows to tenants. Every database can name the directory tables.
 */
async function countAt(
  server: AskParts,
  range: RangeDescriptor,
  holders: readonly RegionId[],
  spans: KeySpan[],
  signal: AbortSignal,
): Promise<Answer> {
  const ask = async (region: RegionId, timeoutMs: number, some: KeySpan[]): Promise<Answer> => {
    const request = { keyspace: range.keyspace, spans: some }
    const answer = await agentIn(server, region, range).countGlobalReferences(request, { timeoutMs, signal })
    const bySpan = [...Map.groupBy(answer.counts, ({ span }) => span)]
    const counts = new Map(bySpan.map(([span, ofSpan]) => [span, ofSpan.map(({ table, rows }) => ({ table, rows }))]))
    return { counts, directory: answer.directory?.tables ?? [], unknown: '' }
  }
  const askAny = (regions: readonly RegionId[], some: KeySpan[]): Promise<Answer | undefined> =>
    Promise.any(regions.map((region) => ask(region, WAIT_MS.others, some))).catch(() => undefined)
  try {
    return await ask(range.owner, WAIT_MS.owner, spans)
  } catch (error) {
    const others = holders.filter((region) => region !== range.owner)
    const [whole, named] = await Promise.all([askAny(others, spans), askAny(holders, [])])
    return (
      whole ?? { counts: new Map(), directory: named?.directory ?? [], unknown: `${range.owner}: ${messageOf(error)}` }
    )
  }
}

/**
 * Forecasts what the residency report will find of tenants that get a rule, with the warnings for the command.
 *
 * @param ranges of one keyspace, each with its new rule, in order of start
 */
export async function previewGlobalRows(
  server: AskParts,
  ranges: readonly RangeDescriptor[],
  signal: AbortSignal,
): Promise<GlobalRows & { readonly warnings: string[] }> {
  const found = await findGlobalRows(server, ranges, signal)
  const globalReferences = sumReferences(found.flatMap((each) => each?.globalReferences ?? []))
  const directories = found.flatMap((each) => each?.directory ?? [])
  const directory = directories[0] && { tables: directories[0].tables, regions: regionsOf(directories) }
  const warnings = [...referenceWarnings(globalReferences), ...directoryWarnings(directory)]
  return { globalReferences, directory, warnings }
}

const regionsOf = (all: readonly (Directory | GlobalReferences)[]): string[] => [
  ...new Set(all.flatMap(({ regions }) => regions)),
]

function sumReferences(found: readonly GlobalReferences[]): GlobalReferences | undefined {
  if (found.length === 0) return undefined
  const byTable = Map.groupBy(
    found.flatMap(({ tables }) => tables),
    ({ table }) => table,
  )
  return {
    tables: [...byTable].map(([table, counts]) => ({ table, rows: counts.reduce((sum, { rows }) => sum + rows, 0) })),
    regions: regionsOf(found),
    unknown: found.find(({ unknown }) => unknown !== '')?.unknown ?? '',
  }
}

const directoryWarnings = (directory: Directory | undefined): string[] =>
  directory === undefined
    ? []
    : [
        `directory tables are not restricted, so these columns will stay in ${directory.regions.join(', ')}:`,
        ...directory.tables.map(({ table, columns }) => `  ${table}: ${columns.join(', ')}`),
      ]

function referenceWarnings(references: GlobalReferences | undefined): string[] {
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
