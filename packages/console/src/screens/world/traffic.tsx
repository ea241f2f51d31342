import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import type { QueryState } from '../../api/use-query.ts'
import { href } from '../../route.ts'
import { tenantKeyspaces } from '../../state/tenants.ts'
import { count, duration, figure } from '../../ui/format.ts'
import { Card } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { FromTo } from '../../ui/region-name.tsx'
import { Loaded } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { Gaps, lostMsOf } from '../tenants/tax-parts.tsx'

const SINCE_MS = 60_000
const KEYSPACES_MAX = 10

/** Transactions of the clients in one region whose owner is in another. */
export interface Crossing {
  readonly source: string
  readonly target: string
  readonly perS: number
  /** Of all transactions, 0 to 1. */
  readonly share: number
  /** Of one transaction. */
  readonly lostMs: number
}

interface Traffic {
  /** The most first. */
  readonly crossings: readonly Crossing[]
  readonly perS: number
  readonly gaps: readonly Schemas['TaxGap'][]
}

export const rateText = (perS: number): string => (perS < 0.1 ? '<0.1/s' : `${figure(perS)}/s`)

function trafficOf(answers: readonly Schemas['GetTrafficResponse'][]): Traffic {
  const flows = answers.flatMap(({ window: { fromWallMs = 0, toWallMs = 0 } = {}, traffic }) => {
    const seconds = Math.max(1, (toWallMs - fromWallMs) / 1000)
    return traffic.map(({ clientRegion, owner, usage }) => ({
      source: clientRegion,
      target: owner,
      perS: (usage?.transactions ?? 0) / seconds,
      lostMsPerS: lostMsOf(usage) / seconds,
    }))
  })
  const sum = (of: typeof flows, field: 'perS' | 'lostMsPerS'): number => of.reduce((all, each) => all + each[field], 0)
  const far = flows.filter(({ source, target, perS }) => source !== target && target !== '' && perS > 0)
  const crossings = [...Map.groupBy(far, ({ source, target }) => `${source} ${target}`).values()].map((same) => {
    const { source, target } = same[0] ?? { source: '', target: '' }
    const perS = sum(same, 'perS')
    return { source, target, perS, share: perS / sum(flows, 'perS'), lostMs: sum(same, 'lostMsPerS') / perS }
  })
  return {
    crossings: crossings.toSorted((a, b) => b.perS - a.perS),
    perS: sum(flows, 'perS'),
    gaps: answers.flatMap(({ unknown }) => unknown),
  }
}

export function useTraffic(): QueryState<Traffic> {
  const keyspaces = tenantKeyspaces().slice(0, KEYSPACES_MAX)
  const ask = (keyspace: string, signal: AbortSignal): Promise<Schemas['GetTrafficResponse']> => {
    const params = { path: { keyspace }, query: { sinceMs: SINCE_MS } }
    return answer(api.GET('/v1/keyspaces/{keyspace}/traffic', { params, signal }))
  }
  return useQuery(
    async (signal) => trafficOf(await Promise.all(keyspaces.map((keyspace) => ask(keyspace, signal)))),
    keyspaces,
    keyspaces.length === 0 ? undefined : 5000,
  )
}

const COLUMNS: readonly Column<Crossing>[] = [
  { title: 'From clients to their owner', cell: ({ source, target }) => <FromTo source={source} target={target} /> },
  { title: 'Transactions', class: 'number', cell: ({ perS }) => rateText(perS) },
  { title: 'Share of all', class: 'number optional', cell: ({ share }) => `${figure(100 * share)}\u00a0%` },
  { title: 'Tax of each', class: 'number', cell: ({ lostMs }) => duration(lostMs) },
]

function summaryOf({ crossings, perS }: Traffic): string {
  if (perS === 0) return 'The proxies have counted no transaction in the last minute.'
  if (crossings.length === 0) return 'No counted transaction of the last minute left its region.'
  const share = crossings.reduce((sum, each) => sum + each.share, 0)
  return `${share < 0.01 ? 'Under 1' : count(100 * share)}\u00a0% of the last minute's transactions left their region.`
}

export function TrafficCard({ query }: { readonly query: QueryState<Traffic> }): JSX.Element | null {
  const [keyspace] = tenantKeyspaces()
  if (keyspace === undefined) return null
  return (
    <Card
      title="Traffic across regions"
      hint={query.data && summaryOf(query.data)}
      actions={<Link href={href(['tenants', keyspace], { sort: 'tax' })}>Most taxed tenants</Link>}
    >
      <Loaded query={query}>
        {({ crossings, gaps }) => (
          <>
            <Gaps gaps={gaps} />
            <Table label="Traffic" columns={COLUMNS} rows={crossings} keyOf={(row) => `${row.source} ${row.target}`} />
          </>
        )}
      </Loaded>
    </Card>
  )
}
