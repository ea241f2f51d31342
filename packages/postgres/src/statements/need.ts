import type { Verdict } from './verdict.ts'

/**
 * What a statement of a session without a tenant needs of the places of tenants. Proxies refuse by this, and `inspect`
 * and the previews of moves announce by it.
 *
 * - `one-owner`: it locks rows of any tenant. So its database must own all tenants.
 * - `tenant-at-home`: it writes or locks rows of a tenant, and also what stays behind when the tenant moves.
 * - `rows-of-one-owner`: it writes rows of any tenant. It needs a complete copy, and the rows must have one owner.
 * - `complete-copy`: it may read rows of any tenant. So its database must have a current copy of all of them.
 * - `row-in-copy`: it names a row by its key. So its database must have that row, to tell the tenant.
 */
export type Need = 'one-owner' | 'tenant-at-home' | 'rows-of-one-owner' | 'complete-copy' | 'row-in-copy'

export function needOf({ reach, pins, writes, locks, regional }: Verdict): Need | undefined {
  if (reach === 'none') return undefined
  if (reach === 'open') {
    if (locks.has('tenant')) return 'one-owner'
    return writes.has('tenant') ? 'rows-of-one-owner' : 'complete-copy'
  }
  const staysBehind = regional !== undefined || writes.has('global') || locks.has('global')
  if (staysBehind && (writes.has('tenant') || locks.has('tenant'))) return 'tenant-at-home'
  return pins.some(({ key }) => key) ? 'row-in-copy' : undefined
}

/** Why a statement has its need. It continues "This statement". */
export function reasonOf(verdict: Verdict): string {
  const { why, regional, writes, pins } = verdict
  const need = needOf(verdict)
  const key = pins.find((pin) => pin.key)?.key
  if (need === 'row-in-copy') return `names its tenant only by ${key?.table}.${key?.column}`
  if (need === 'one-owner') return `locks rows, and ${why}`
  const other = regional ?? (writes.has('global') ? 'writes global rows' : 'locks global rows')
  return why ?? `${writes.has('tenant') ? 'writes' : 'locks'} rows of a tenant, and ${other}`
}
