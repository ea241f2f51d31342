import type { JSX, TargetedSubmitEvent } from 'preact'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { href, manualHref, navigate, route, tenantHref } from '../../route.ts'
import { overview } from '../../state/overview.ts'
import { tenantKeyspaces, useOutageOf } from '../../state/tenants.ts'
import { Filter } from '../../ui/filter.tsx'
import { Card, Page } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { RegionName } from '../../ui/region-name.tsx'
import { Badge, Empty, Loaded } from '../../ui/status.tsx'
import { Pager, pageToken, Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { tenantOfText } from '../../ui/tenant-text.ts'
import { outText } from '../outages/outage-words.ts'
import { Home } from './home.tsx'
import { WindowChoice } from './tax-parts.tsx'
import { Taxed } from './taxed.tsx'
import {
  bytesText,
  KeyspaceChoice,
  rowsText,
  ruleText,
  Standbys,
  TenantLink,
  Unasked,
  UNKNOWN,
} from './tenant-parts.tsx'

const PAGE_SIZE = 25
/** Each call counts rows in the databases. */
const EVERY_MS = 15_000

const ORDERS = [
  { sort: undefined, name: 'By key', hint: '~ marks an estimate.' },
  { sort: 'size', name: 'Largest', hint: 'Up to 1,000, as samples show them. ~ marks an estimate.' },
  { sort: 'tax', name: 'Most taxed', hint: 'The tax is the time that transactions lose because regions are apart.' },
] as const

export function TenantsScreen({ keyspace: named }: { readonly keyspace: string | undefined }): JSX.Element {
  const keyspace = named ?? tenantKeyspaces()[0]
  if (keyspace === undefined)
    return (
      <Page
        title="No tenants"
        lead={
          <>
            This server knows no keyspace on <Link href={manualHref('postgres/README.md')}>PostgreSQL</Link>.
          </>
        }
      />
    )
  const order = ORDERS.find(({ sort }) => sort === route.value.query.get('sort')) ?? ORDERS[0]
  const regions = overview.value?.regions.map(({ region }) => region) ?? []
  const orders = (
    <nav class="segments" aria-label="Order">
      {ORDERS.map(({ sort, name }) => (
        <Link
          key={name}
          href={href(['tenants', keyspace], { sort })}
          aria-current={sort === order.sort ? 'true' : undefined}
        >
          {name}
        </Link>
      ))}
    </nav>
  )
  return (
    <Page
      title={`Tenants of ${keyspace}`}
      lead="Each has one owner, the region that writes its rows."
      actions={<Find keyspace={keyspace} />}
    >
      <KeyspaceChoice screen="tenants" current={keyspace} />
      <Card title="Tenants" hint={order.hint}>
        <div class="actions tenant-choices">
          {orders}
          {order.sort === 'tax' ? (
            <WindowChoice />
          ) : (
            <div class="actions">
              <Filter label="Owner" name="owner" options={regions} />
              <Filter label="Standby" name="standby" options={regions} />
              <Filter label="Rule" name="rule" options={['restricted']} />
            </div>
          )}
        </div>
        {order.sort === 'tax' ? <Taxed keyspace={keyspace} /> : <Listed keyspace={keyspace} sort={order.sort ?? ''} />}
      </Card>
      <Home keyspace={keyspace} />
    </Page>
  )
}

function Find({ keyspace }: { readonly keyspace: string }): JSX.Element {
  const find = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    navigate(tenantHref(keyspace, tenantOfText(event.currentTarget.querySelector('input')?.value ?? '')))
  }
  return (
    <form class="actions" onSubmit={find}>
      <input
        required
        aria-label="Key of a tenant"
        placeholder="Whole key of a tenant"
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
      />
      <button type="submit" class="button">
        Find
      </button>
    </form>
  )
}

function Listed({ keyspace, sort }: { readonly keyspace: string; readonly sort: string }): JSX.Element {
  const given = (name: string): string => route.value.query.get(name) ?? ''
  const filters = { owner: given('owner'), standby: given('standby'), restrictedOnly: given('rule') !== '' }
  const params = { path: { keyspace }, query: { ...filters, sort, pageSize: PAGE_SIZE, pageToken: pageToken() } }
  const list = useQuery(
    (signal) => answer(api.GET('/v1/keyspaces/{keyspace}/tenants', { params, signal })),
    [params],
    EVERY_MS,
  )
  const outageOf = useOutageOf(keyspace)
  const columns: Column<Schemas['Tenant']>[] = [
    { title: 'Tenant', cell: ({ tenant }) => <TenantLink keyspace={keyspace} tenant={tenant} /> },
    {
      title: 'Owner',
      class: 'tenant-owner',
      cell: ({ owner, standbys, status }) => (
        <>
          <RegionName id={owner} />{' '}
          {outageOf(owner) ? (
            <Badge tone="bad">{outText(standbys)}</Badge>
          ) : (
            status !== 'active' && <Badge tone="info">{status}</Badge>
          )}
        </>
      ),
    },
    { title: 'Standbys', class: 'optional', cell: ({ standbys }) => <Standbys of={standbys} /> },
    {
      title: 'Rule',
      class: 'optional',
      cell: ({ residency }) => <span class={residency.length === 0 ? 'hint' : ''}>{ruleText(residency)}</span>,
    },
    { title: 'Rows', class: 'number optional', cell: ({ size }) => (size ? rowsText(size) : UNKNOWN) },
    { title: 'Size', class: 'number', cell: ({ size }) => (size ? bytesText(size) : UNKNOWN) },
  ]
  const none = Object.values(filters).some(Boolean) ? 'No tenant matches' : 'No tenant has rows yet'
  return (
    <Loaded query={list}>
      {({ tenants, unasked, nextPageToken }) => (
        <>
          <Unasked owners={unasked} lacks="Its tenants may be missing here." />
          <Table
            label="Tenants"
            columns={columns}
            rows={tenants}
            keyOf={({ tenant }) => tenant}
            empty={unasked.length === 0 && <Empty title={none} />}
          />
          <Pager next={nextPageToken} />
        </>
      )}
    </Loaded>
  )
}
