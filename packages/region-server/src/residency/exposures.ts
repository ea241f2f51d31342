import type { GlobalView } from '@meridian/global'
import type { Exposure } from '@meridian/protocol'
import {
  allowedRegions,
  counted,
  EMPTY_KEY,
  generation,
  isDeletedBy,
  MeridianError,
  messageOf,
} from '@meridian/topology'
import type { KeyspaceName, RangeDescriptor, RegionId } from '@meridian/topology'
import { agentIn } from '../tenants/ask-owners.ts'
import type { AskParts } from '../tenants/ask-owners.ts'

// An exposure is a table with global rows, or a unique index with claims. Every region stores those, whatever the rule of a
// tenant says, so a person has to allow each by name. Directory tables need no allowance: only a person makes one.

/** Below the usual limit of a call, ms. */
const WAIT_MS = 3000

export type ExposureParts = AskParts & { readonly globalView: Pick<GlobalView, 'access' | 'deleted'> }

const REASONS = {
  polymorphic: 'global tables with a column that can name a row of any table',
  referring: 'global tables with a foreign key to a table of tenants',
  nullable: 'tables of tenants in which a row without a tenant is global',
  claimed: "unique indexes whose claims let any region test a guess of a tenant's value",
  global: 'global tables without a foreign key to a table of tenants',
}

/**
 * Lists the exposures of a keyspace on PostgreSQL, the most telling first, and then the allowed names that it does not have.
 *
 * @param home its first range
 * @throws MeridianError UNAVAILABLE if no database answers
 */
export async function exposuresOf(
  server: ExposureParts,
  home: RangeDescriptor,
  signal: AbortSignal,
): Promise<Exposure[]> {
  const { keyspace } = home
  const limits = { timeoutMs: WAIT_MS, signal }
  const answers = [home.owner, ...home.standbys].map(async (region) => {
    const agent = agentIn(server, region, home)
    const references = agent.countGlobalReferences({ keyspace, spans: [] }, limits)
    return await Promise.all([agent.describeTables({}, limits), agent.listClaimedIndexes({}, limits), references])
  })
  const [described, { indexes }, { directory }] = await Promise.any(answers).catch(({ errors }: AggregateError) => {
    throw new MeridianError(
      'UNAVAILABLE',
      `no database names the global tables of ${keyspace}: ${messageOf(errors[0])}`,
    )
  })
  const { global = [], nullable = [] } = described.tables ?? {}
  const reasonOf = (table: string): string => {
    if (described.polymorphic.some((column) => column.startsWith(`${table}.`))) return REASONS.polymorphic
    return described.referring.includes(table) ? REASONS.referring : REASONS.global
  }
  const chosen = new Set(directory?.tables.map(({ table }) => table))
  const reasons = new Map([
    ...global.flatMap((table) => (chosen.has(table) ? [] : [[table, reasonOf(table)] as const])),
    ...nullable.map((table) => [table, REASONS.nullable] as const),
    ...indexes.map((index) => [index, REASONS.claimed] as const),
  ])
  const { access, deleted } = server.globalView
  const tombstone = deleted.get(keyspace)
  const allowances = (access === 'unreadable' ? [] : (access.allowances ?? [])).filter(
    (each) => each.keyspace === keyspace && !(tombstone && isDeletedBy(tombstone, generation(BigInt(each.generation)))),
  )
  const allowed = new Map(allowances.flatMap((each) => each.names.map((name) => [name, each] as const)))
  const order = [...Object.values(REASONS), '']
  return [...new Set([...reasons.keys(), ...allowed.keys()])]
    .map((name) => {
      const { by = '', wallMs } = allowed.get(name) ?? {}
      return { keyspace, name, reason: reasons.get(name) ?? '', allowedBy: by, allowedWallMs: wallMs }
    })
    .toSorted((a, b) => order.indexOf(a.reason) - order.indexOf(b.reason))
}

export const isUnconfirmed = ({ allowedWallMs }: Exposure): boolean => allowedWallMs === undefined

/**
 * Says why tenants may not get these rules yet. It counts every region that could ever get the global rows, because a region
 * that joins later gets them unasked.
 */
export async function obstacleToRules(
  server: ExposureParts,
  keyspace: KeyspaceName,
  rules: readonly (readonly RegionId[])[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const home = server.globalView.ranges.find(keyspace, EMPTY_KEY)
  if (home?.pool === undefined) return undefined
  if (rules.every((rule) => allowedRegions(home)?.every((region) => rule.includes(region)))) return undefined
  const open = (await exposuresOf(server, home, signal)).filter(isUnconfirmed)
  if (open.length === 0) return undefined
  return (
    `every region stores the global rows or claims of ${counted(open.length, 'table or index', 'tables or indexes')} that ` +
    `nobody has allowed, such as ${open[0]?.name}. Review them: meridian residency allow ${keyspace}`
  )
}
