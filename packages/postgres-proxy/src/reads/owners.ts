// Finds which database owns the tenants that a statement names, for the decision where it runs. A statement names a tenant
// directly (`WHERE tenant = $1`), or by a row's key (`WHERE id = $1`). The latter needs a look-up, a query that returns that
// row's tenant.

import { isAscii } from 'node:buffer'
import type { Bound, Named, StatementAnalysis } from '@meridian/postgres/statements'
import { EMPTY_KEY } from '@meridian/topology'
import type { Key, KeyRange } from '@meridian/topology'
import type { Destinations } from '../destinations.ts'
import type { Row } from '../server-connection.ts'
import { leadingParameters } from '../wire/bind.ts'
import type { Owner } from './decide.ts'

/** A statement that needs more look-ups is treated as if it could touch any tenant. */
const LOOK_UPS_MAX = 1_000

export const ALL_KEYS: KeyRange = { start: EMPTY_KEY, end: EMPTY_KEY }

/** The tenant that each look-up has found. Undefined: it has found no row. */
export type Found = ReadonlyMap<string, string | undefined>

/** Where a statement's tenants are owned, and a key that routes a transaction there. */
export interface Owned {
  readonly owner: Owner
  readonly key?: Key
}

/** Returns where a statement's tenants are owned, seen from the database at `address`. */
export function ownerOf(named: Named | undefined, found: Found, address: string, destinations: Destinations): Owned {
  if (named === undefined || named.lookUps.length > LOOK_UPS_MAX) return { owner: 'unknown' }
  if (named.lookUps.some((sql) => !found.has(sql))) return { owner: 'unasked' }
  const tenants: readonly (string | undefined)[] =
    named.lookUps.length === 0 ? named.tenants : [...named.tenants, ...named.lookUps.map((sql) => found.get(sql))]
  let place: Owned = { owner: 'here' }
  let only: string | undefined
  for (const tenant of tenants) {
    if (tenant === undefined) continue
    const key = destinations.keyOf(tenant)
    const route = destinations.find(key)
    // A string means that the tenant has no owner now. That counts as `elsewhere`: the session is routed by its key, and
    // waits.
    const there = typeof route === 'string' ? '' : route.clientAddress
    // All tenants must have the same owner. `frozen` means that this database is the owner, but cannot serve one of them now.
    if (there !== (only ??= there)) return { owner: 'unknown' }
    if (typeof route === 'string' || there !== address) place = { owner: 'elsewhere', key }
    else if (route.frozen === true || destinations.openLease(route, key) === undefined) place = { owner: 'frozen', key }
  }
  // An undefined tenant comes from a look-up that has found no row.
  if (!tenants.includes(undefined)) return place
  return { owner: place.owner === 'here' ? 'missing' : 'unknown' }
}

/** Whether a statement names a row by a value that can pass to another tenant, so that no earlier look-up may stand for it. */
export const hasReusableKey = ({ pins }: StatementAnalysis): boolean => pins.some(({ key }) => key?.isReusable === true)

/** The parameters that lie in `start`, the beginning of a Bind. @param isUtf8 otherwise only ASCII is read as text */
export function boundOf(start: Buffer, types: readonly number[], isUtf8: boolean): Bound[] {
  return leadingParameters(start).map(({ value, isBinary }, at) => ({
    value,
    isBinary,
    // No type has the OID -1, so the analyzer does not read such a value.
    type: isUtf8 || value === null || isAscii(value) ? (types[at] ?? 0) : -1,
  }))
}

/** Whether a statement names no other tenant than the one with this key. */
export const namesOnly = (named: Named | undefined, key: Key, destinations: Destinations): boolean =>
  named?.lookUps.length === 0 && named.tenants.every((tenant) => destinations.keyOf(tenant) === key)

/** Encodes look-up queries as an array of hex strings, the parameter of `COPY_LEASE.lookUpSql`. */
export const lookUpList = (lookUps: readonly string[]): string =>
  `{${lookUps.map((sql) => Buffer.from(sql).toString('hex')).join(',')}}`

/** Decodes the tenant in a result row of `COPY_LEASE.lookUpSql`. */
export const tenantIn = ([hex]: Row = []): string | undefined => hex && Buffer.from(hex, 'hex').toString()
