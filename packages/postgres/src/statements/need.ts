import type { TableKind } from './catalog.ts'
import type { PerDatabase } from './effects.ts'
import type { Verdict } from './verdict.ts'

/**
 * What a statement needs of the places of tenants. `inspect` and the previews of moves announce by this. A test of the proxy's
 * `decide` shows that it refuses no statement whose needs are met. All but the last are of sessions without a tenant.
 *
 * - `one-owner`: it locks rows of any tenant, or draws an id for one. So its database must own all tenants.
 * - `tenant-at-home`: it writes or locks rows of a tenant, and also what stays behind when the tenant moves.
 * - `rows-of-one-owner`: it writes rows of any tenant. It needs a complete copy, and the rows must have one owner.
 * - `complete-copy`: it may read rows of any tenant. So its database must have a current copy of all of them.
 * - `row-in-copy`: it names a row by its key, or reads a tenant and cannot go to its owner. So its database must have the rows.
 * - `at-home`: it uses an advisory lock, LISTEN or NOTIFY, or holds global rows and cannot leave. So its database must be the home.
 * - `owner-at-home`: the same in a session with a tenant. So the home must own that.
 */
export type Need =
  | 'one-owner'
  | 'tenant-at-home'
  | 'rows-of-one-owner'
  | 'complete-copy'
  | 'row-in-copy'
  | 'at-home'
  | 'owner-at-home'

export interface Needed {
  readonly need: Need
  /** It continues "This statement". */
  readonly why: string
}

/** Each continues "This statement". */
export const USES: Readonly<Record<PerDatabase, string>> = {
  locks: 'takes an advisory lock',
  'row-locks': 'locks global rows',
  notify: 'uses LISTEN or NOTIFY',
  ids: 'draws an id beforehand by nextval()',
}

const holds = ({ writes, locks }: Verdict, kind: TableKind): boolean => writes.has(kind) || locks.has(kind)

/** Without a tenant, the proxy takes a lock of global rows to the home. So it does with a write of them, in every session. */
export const usesOf = ({ perDatabase, locks, writes }: Verdict, hasTenant: boolean): readonly PerDatabase[] =>
  hasTenant && locks.has('global') && !writes.has('global') ? [...perDatabase, 'row-locks'] : perDatabase

/** @param regional what its session is content to share with one region only */
export function needsOf(verdict: Verdict, hasTenant = false, regional: readonly PerDatabase[] = []): Needed[] {
  const ofRows = hasTenant ? undefined : needOfRows(verdict)
  const needs: Needed[] = ofRows === undefined ? [] : [{ need: ofRows, why: reasonOf(verdict, ofRows) }]
  if (!hasTenant && verdict.regional !== undefined && holds(verdict, 'global'))
    needs.push({ need: 'at-home', why: `${verdict.regional}, and writes or locks global rows` })
  for (const use of usesOf(verdict, hasTenant)) {
    if (regional.includes(use) || (hasTenant && use === 'ids')) continue
    const need = use === 'ids' ? 'one-owner' : hasTenant ? 'owner-at-home' : 'at-home'
    if (!needs.some((each) => each.need === need)) needs.push({ need, why: USES[use] })
  }
  return needs
}

function needOfRows(verdict: Verdict): Need | undefined {
  const { reach, pins, writes, locks, regional } = verdict
  if (reach === 'none') return undefined
  if (reach === 'open') {
    if (locks.has('tenant')) return 'one-owner'
    return writes.has('tenant') ? 'rows-of-one-owner' : 'complete-copy'
  }
  const staysBehind = regional !== undefined || holds(verdict, 'global')
  if (staysBehind && holds(verdict, 'tenant')) return 'tenant-at-home'
  return staysBehind || pins.some(({ key }) => key) ? 'row-in-copy' : undefined
}

function reasonOf({ why, regional, writes, pins }: Verdict, need: Need): string {
  const key = pins.find((pin) => pin.key)?.key
  if (need === 'row-in-copy' && key) return `names its tenant only by ${key.table}.${key.column}`
  if (need === 'one-owner') return `locks rows, and ${why}`
  const other = regional ?? (writes.has('global') ? 'writes global rows' : 'locks global rows')
  const verb = writes.has('tenant') ? 'writes' : need === 'row-in-copy' ? 'reads' : 'locks'
  return why ?? `${verb} rows of a tenant, and ${other}`
}
