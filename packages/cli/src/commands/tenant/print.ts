import type { PlaceTenantsResponse, Tenant, TenantPlacement, TenantStandby, UnaskedOwner } from '@meridian/protocol'
import { formatByteSize, formatMs, formatTenant } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { rowsShown, tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

const CHANGES_SHOWN = 20

/** Null stands for unknown, and for no rule. */
export const tenantJson = ({ standbys, residency, size, ...rest }: Tenant) => ({
  ...rest,
  standbys: standbys.map((each) => ({ ...each, lagMs: each.lagMs ?? null })),
  residency: residency.length === 0 ? null : residency,
  size: size ?? null,
})

export const listText = (regions: readonly string[]): string => printable(regions.join(' ')) || 'none'
const rowsText = ({ size }: Tenant): string => (size ? `${size.rowsExact ? '' : '~'}${size.rows}` : 'unknown')
const sizeText = ({ size }: Tenant): string =>
  size ? `${size.rows === 0 ? '' : '~'}${formatByteSize(size.bytes)}` : 'unknown'
export const ownerText = ({ owner, status }: Pick<Tenant, 'owner' | 'status'>): string =>
  printable(status === 'active' ? owner : `${owner} (${status})`)

/** That of the worst standby. */
function lagText(standbys: readonly TenantStandby[]): string {
  const states = new Set(standbys.map(({ state }) => state).filter((state) => state !== 'following'))
  if (states.size > 0) return printable([...states].join(', '))
  return standbys.length === 0 ? '-' : formatMs(Math.max(...standbys.map(({ lagMs = 0 }) => lagMs)))
}

export const tenantLines = (tenants: readonly Tenant[], layout: Layout): string[] =>
  tableLines(
    [
      { title: 'tenant', wrap: true },
      { title: 'owner' },
      { title: 'standbys', wrap: true },
      { title: 'rows', align: 'right' },
      { title: 'size', align: 'right' },
      { title: 'lag', align: 'right' },
      { title: 'rule', wrap: true },
    ],
    tenants.map((each) => [
      formatTenant(each.tenant),
      ownerText(each),
      listText(each.standbys.map(({ region }) => region)),
      rowsText(each),
      sizeText(each),
      lagText(each.standbys),
      listText(each.residency),
    ]),
    layout,
  )

export const standbyText = (standby: TenantStandby): string =>
  printable(
    `${standby.region}, ${standby.state === 'following' ? 'lag ' : ''}${lagText([standby])}${standby.reason && `: ${standby.reason}`}`,
  )

export const tenantPage = (keyspace: string, tenant: Tenant): string[] => [
  `tenant   ${keyspace}/${formatTenant(tenant.tenant)}`,
  `owner    ${ownerText(tenant)}`,
  ...(tenant.standbys.length === 0 ? ['none'] : tenant.standbys.map(standbyText)).map((text) => `standby  ${text}`),
  `rows     ${rowsText(tenant)}`,
  `size     ${sizeText(tenant)}`,
  `rule     ${listText(tenant.residency)}`,
  `range    ${tenant.rangeId}`,
]

export const unaskedLine = (effect: string, { region, reason }: UnaskedOwner): string =>
  printable(`${region} did not answer, so ${effect}: ${reason}`)

/** @param isPlan a pipe then gets all changes that the server has listed */
export function changeLines(
  { changes, changed }: Pick<PlaceTenantsResponse, 'changes' | 'changed'>,
  isPlan: boolean,
  layout: Layout,
): string[] {
  if (changed === 0) return []
  const shown = changes.slice(0, isPlan ? rowsShown(layout, CHANGES_SHOWN) : CHANGES_SHOWN)
  const rows = shown.map(({ tenant, from, to }) => {
    const cell = (field: keyof TenantPlacement): string =>
      [...new Set([from, to].map((each) => listText([each?.[field] ?? []].flat())))].join(' -> ')
    return [formatTenant(tenant), cell('owner'), cell('standbys'), cell('residency')]
  })
  const columns = ['tenant', 'owner', 'standbys', 'rule'].map((title) => ({ title, wrap: true }))
  return [
    ...tableLines(columns, rows, layout),
    ...(changed > shown.length ? [`and ${changed - shown.length} more`] : []),
  ]
}
