import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { count, counted, duration } from '../../ui/format.ts'
import { RegionName } from '../../ui/region-name.tsx'
import { Empty, Loaded } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { chosenWindow, Gaps, perTransaction } from './tax-parts.tsx'
import { TenantLink, UNKNOWN } from './tenant-parts.tsx'

const LISTED_MAX = 100

const columnsOf = (keyspace: string): Column<Schemas['TenantTax']>[] => [
  {
    title: 'Tenant',
    cell: ({ tenant }) => (tenant === '' ? 'Global tables' : <TenantLink keyspace={keyspace} tenant={tenant} />),
  },
  { title: 'Owner', cell: ({ owner }) => <RegionName id={owner} /> },
  {
    title: 'Time lost',
    class: 'number',
    cell: ({ lostMs, estimated }) => `${estimated ? 'at least ' : ''}${duration(lostMs)}`,
  },
  { title: 'Transactions', class: 'number optional', cell: ({ usage }) => count(usage?.transactions ?? 0) },
  { title: 'Tax of each', class: 'number optional', cell: ({ lostMs, usage }) => perTransaction(lostMs, usage) },
  {
    title: 'Best owner',
    class: 'optional',
    cell: ({ best, owner, savingMs, usage }) => {
      if (best === '') return UNKNOWN
      if (best === owner) return <span class="hint">the present one</span>
      return (
        <>
          <RegionName id={best} /> <span class="hint">saves {perTransaction(savingMs, usage)} each</span>
        </>
      )
    },
  },
]

/** The tenants that lost the most time. */
export function Taxed({ keyspace }: { readonly keyspace: string }): JSX.Element {
  const params = { path: { keyspace }, query: { sinceMs: chosenWindow().ms, limit: LISTED_MAX } }
  const query = useQuery(
    (signal) => answer(api.GET('/v1/keyspaces/{keyspace}/tax', { params, signal })),
    [params],
    10_000,
  )
  return (
    <Loaded query={query}>
      {({ tenants, summary, unknown }) => (
        <>
          <Gaps gaps={unknown} />
          {summary?.distanceShare !== undefined && (
            <p>
              Distance is <strong>{count(100 * summary.distanceShare)}&nbsp;%</strong> of the time that clients waited.{' '}
              {count(summary.misplaced)} of {counted(summary.tenants, 'active tenant')} would pay less elsewhere.{' '}
              {summary.tenants > tenants.length && `These are the first ${count(tenants.length)}.`}
            </p>
          )}
          <Table
            label="Tenants"
            columns={columnsOf(keyspace)}
            rows={tenants}
            keyOf={({ tenant }) => tenant}
            empty={<Empty title="No transaction was counted">Only those that pass a proxy are.</Empty>}
          />
        </>
      )}
    </Loaded>
  )
}
