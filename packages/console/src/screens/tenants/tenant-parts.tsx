import type { JSX } from 'preact'
import type { Schemas } from '../../api/client.ts'
import { href, tenantHref } from '../../route.ts'
import { tenantKeyspaces } from '../../state/tenants.ts'
import { counted, duration, figure, sentence } from '../../ui/format.ts'
import { Link } from '../../ui/link.tsx'
import { RegionName } from '../../ui/region-name.tsx'
import { Badge, Notice } from '../../ui/status.tsx'
import { tenantText } from '../../ui/tenant-text.ts'

export const UNKNOWN = <span class="hint">not known</span>

/** Links to the same screen of each keyspace, if there are several. */
export function KeyspaceChoice({
  screen,
  current,
}: {
  readonly screen: string
  readonly current: string
}): JSX.Element | null {
  const keyspaces = tenantKeyspaces()
  if (keyspaces.length <= 1) return null
  return (
    <nav class="segments tenant-keyspaces" aria-label="Keyspace">
      {keyspaces.map((each) => (
        <Link key={each} href={href([screen, each])} aria-current={each === current ? 'true' : undefined}>
          {each}
        </Link>
      ))}
    </nav>
  )
}

export function TenantLink({ keyspace, tenant }: { readonly keyspace: string; readonly tenant: string }): JSX.Element {
  const text = tenantText(tenant)
  return (
    <Link href={tenantHref(keyspace, tenant)} title={text}>
      <code class="tenant-key" dir="auto">
        {text}
      </code>
    </Link>
  )
}

const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB']

/** It is always an estimate. */
export function bytesText({ bytes }: Schemas['TenantSize']): string {
  const power = Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10))
  return `${bytes > 0 ? '~' : ''}${figure(bytes / 1024 ** power)}\u00a0${BYTE_UNITS[power]}`
}

export const rowsText = ({ rows, rowsExact }: Schemas['TenantSize']): string =>
  `${rowsExact ? '' : '~'}${counted(rows, 'row')}`

export const ruleText = (residency: readonly string[]): string =>
  residency.length === 0 ? 'any region' : `only ${residency.join(', ')}`

/** Its lag, or why it has none. */
export function StandbyLag({ of: { state, lagMs } }: { readonly of: Schemas['TenantStandby'] }): JSX.Element {
  if (state === 'following' && lagMs !== undefined) return <span class="hint">{duration(lagMs)} behind</span>
  if (state === 'copying') return <Badge tone="info">copying</Badge>
  return state === 'stopped' ? <Badge tone="bad">stopped</Badge> : <Badge tone="warn">lag not known</Badge>
}

export function Standbys({ of }: { readonly of: readonly Schemas['TenantStandby'][] }): JSX.Element {
  return (
    <span class="standbys">
      {of.length === 0 && <span class="hint">none</span>}
      {of.map((standby) => (
        <span key={standby.region}>
          <RegionName id={standby.region} /> <StandbyLag of={standby} />
        </span>
      ))}
    </span>
  )
}

/** @param lacks what is missing for that reason */
export function Unasked({
  owners,
  lacks,
}: {
  readonly owners: readonly Schemas['UnaskedOwner'][]
  readonly lacks: string
}): JSX.Element {
  return (
    <>
      {owners.map(({ region, reason }) => (
        <Notice key={region} tone="warn" title={`The database of ${region} does not answer.`}>
          {lacks} <span class="hint">{sentence(reason)}</span>
        </Notice>
      ))}
    </>
  )
}
