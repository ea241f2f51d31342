import type { JSX } from 'preact'
import type { Schemas } from '../../api/client.ts'
import { count } from '../../ui/format.ts'
import { Card } from '../../ui/layout.tsx'
import { hueOf, RegionName } from '../../ui/region-name.tsx'
import { Badge, Meter } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { lostMsOf, perTransaction } from './tax-parts.tsx'
import { UNKNOWN } from './tenant-parts.tsx'

interface TaxProps {
  readonly tax: Schemas['TenantTax']
}

export function Clients({ tax: { flows, usage: all } }: TaxProps): JSX.Element {
  const transactionsOf = ({ usage }: Schemas['TaxFlow']): number => usage?.transactions ?? 0
  const columns: Column<Schemas['TaxFlow']>[] = [
    { title: 'Clients in', cell: ({ clientRegion }) => <RegionName id={clientRegion} /> },
    { title: 'Owner then', cell: ({ owner }) => <RegionName id={owner} /> },
    {
      title: 'Transactions',
      class: 'number optional',
      cell: (flow) => (
        <span class={`inline ${hueOf(flow.clientRegion)}`}>
          {count(transactionsOf(flow))}
          <Meter share={transactionsOf(flow) / (all?.transactions || 1)} />
        </span>
      ),
    },
    { title: 'Tax of each', class: 'number', cell: ({ usage }) => perTransaction(lostMsOf(usage), usage) },
  ]
  return (
    <Card title="Where its clients are" hint="By the region of the proxy that they use.">
      <Table
        label="Clients"
        columns={columns}
        rows={flows.toSorted((a, b) => transactionsOf(b) - transactionsOf(a))}
        keyOf={({ clientRegion, owner }) => `${clientRegion} ${owner}`}
      />
    </Card>
  )
}

export function Elsewhere({ tax: { predictions, owner, best, usage, isHome } }: TaxProps): JSX.Element {
  const mostMs = Math.max(...predictions.map(({ cost }) => cost?.totalMs ?? 0))
  const columns: Column<Schemas['TaxPrediction']>[] = [
    {
      title: 'Owner',
      class: 'text',
      cell: ({ region }) => (
        <>
          <RegionName id={region} /> {region === owner && <Badge>now</Badge>}{' '}
          {region === best && <Badge tone="good">best</Badge>}
        </>
      ),
    },
    {
      title: 'Tax of each',
      class: 'number',
      cell: ({ region, cost }) =>
        cost === undefined ? (
          UNKNOWN
        ) : (
          <span class={`inline ${hueOf(region)}`}>
            {perTransaction(cost.totalMs, usage)}
            <Meter share={cost.totalMs / mostMs} />
          </span>
        ),
    },
  ]
  const hint = isHome
    ? 'It stays with the global tables, so other regions have no prediction.'
    : 'Predicted for the same transactions, in each region that its rule allows.'
  return (
    <Card title="What it would pay elsewhere" hint={hint}>
      <Table
        label="Predictions"
        columns={columns}
        rows={predictions.toSorted((a, b) => (a.cost?.totalMs ?? mostMs + 1) - (b.cost?.totalMs ?? mostMs + 1))}
        keyOf={({ region }) => region}
      />
    </Card>
  )
}
