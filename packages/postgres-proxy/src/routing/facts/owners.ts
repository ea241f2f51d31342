// Finds which database owns the tenants that a statement names, for the decision where it runs. A statement names a tenant
// directly (`WHERE tenant = $1`), or by a row's key (`WHERE id = $1`). The latter needs a look-up, a query that returns that
// row's tenant. The analysis of a statement calls both kinds of conditions pins. The type `Key` is an encoded tenant.

import { isAscii } from 'node:buffer'
import type { Owned } from '@meridian/postgres/routing'
import type { Bound, Named, StatementAnalysis } from '@meridian/postgres/statements'
import { EMPTY_KEY } from '@meridian/topology'
import type { Key, KeyRange } from '@meridian/topology'
import type { Destinations } from '../../destinations.ts'
import type { Row } from '../../server-connection.ts'
import { STATEMENT_BYTES_MAX } from '../../sql/statement-watch.ts'
import type { Statement } from '../../sql/statements.ts'
import { leadingParameters } from '../../wire/bind.ts'
import type { MessageReader } from '../../wire/message-reader.ts'
import { CLIENT } from '../../wire/messages.ts'
import type { RoutedSession } from '../routed-session.ts'
import { isUtf8 } from './catalog.ts'

/** A statement that needs more look-ups is treated as if it could touch any tenant. */
const LOOK_UPS_MAX = 1_000

/** The range of all tenants. An empty bound means no bound. */
export const ALL_KEYS: KeyRange = { start: EMPTY_KEY, end: EMPTY_KEY }

/** The tenant that each look-up has found. Undefined: it has found no row. */
export type Found = ReadonlyMap<string, string | undefined>

export const NONE: Found = new Map()

/** Returns a statement's tenants, with undefined for each look-up that has found no row, or why they cannot be listed. */
export function tenantsOf(
  named: Named | undefined,
  found: Found,
): readonly (string | undefined)[] | 'unknown' | 'unasked' {
  if (named === undefined || named.lookUps.length > LOOK_UPS_MAX) return 'unknown'
  if (named.lookUps.some((sql) => !found.has(sql))) return 'unasked'
  // The children of a global row may belong to any tenant.
  for (const [sql, global] of named.openIf ?? []) if (found.get(sql) === global) return 'unknown'
  return named.lookUps.length === 0 ? named.tenants : [...named.tenants, ...named.lookUps.map((sql) => found.get(sql))]
}

/**
 * Returns where a statement's tenants are owned, seen from the database at `address`: `here`, `elsewhere`, or `frozen` (here,
 * but paused, as for a move). `unasked` means that a look-up has yet to run, `missing` that one has found no row, and `unknown`
 * that no single owner can be named.
 */
export function ownerOf(named: Named | undefined, found: Found, address: string, destinations: Destinations): Owned {
  const tenants = tenantsOf(named, found)
  if (typeof tenants === 'string') return { owner: tenants }
  let place: Owned = { owner: 'here' }
  let only: string | undefined
  for (const tenant of tenants) {
    if (tenant === undefined) continue
    const key = destinations.keyOf(tenant)
    const route = destinations.find(key)
    // A string means that the tenant has no owner now. That counts as `elsewhere`: the session is routed by its key, and
    // waits.
    const there = typeof route === 'string' ? '' : route.clientAddress
    // All tenants must have the same owner. `frozen` means that this database is the owner, but cannot serve one of them now: the
    // map shows a pause, or no recent poll has found the tenant's shard open (`openLease`).
    if (there !== (only ??= there)) return { owner: 'unknown' }
    if (typeof route === 'string' || there !== address) place = { owner: 'elsewhere', key }
    else if (route.frozen === true || destinations.openLease(route, key) === undefined) place = { owner: 'frozen', key }
  }
  // An undefined tenant comes from a look-up that has found no row. If the other tenants are frozen or elsewhere, no owner is
  // named, because the missing row may have another.
  if (!tenants.includes(undefined)) return place
  return { owner: place.owner === 'here' ? 'missing' : 'unknown' }
}

/**
 * Whether a statement names a row by a value that can pass to another tenant's row, as a slug can and a generated id cannot. The
 * result of an earlier look-up may then be outdated.
 */
export const hasReusableKey = ({ pins }: StatementAnalysis): boolean => pins.some(({ key }) => key?.isReusable === true)

/**
 * Returns the parameters that lie in `start`, the beginning of a Bind.
 *
 * @param isText the client's encoding is UTF-8. Otherwise only ASCII is read as text
 */
export function boundOf(start: Buffer, types: readonly number[], isText: boolean): Bound[] {
  return leadingParameters(start).map(({ value, isBinary }, at) => ({
    value,
    isBinary,
    // No type has the OID -1, so the analyzer does not read such a value.
    type: isText || value === null || isAscii(value) ? (types[at] ?? 0) : -1,
  }))
}

const startOfBind = (reader: MessageReader): Buffer | undefined =>
  reader.peek(Math.min(reader.size, STATEMENT_BYTES_MAX))

/** Whether the parameters of the client's current statement have arrived, or cannot matter for its route. */
export function hasBindArrived(
  reader: MessageReader,
  { pins, targetPins, bySettings, probePlan }: StatementAnalysis,
): boolean {
  // Besides `pins`, parameters can matter in three ways: they may limit only the written or locked rows (`targetPins`), name
  // tenants together with settings (`bySettings`), or go into queries that search for the statement's tenants (`probePlan`).
  const mayNameTenant = pins.length > 0 || (targetPins ?? bySettings ?? probePlan) !== undefined
  return reader.type !== CLIENT.bind || !mayNameTenant || startOfBind(reader) !== undefined
}

/** Returns the parameters of the client's current statement. They are views of a buffer that the next message may overwrite. */
export function parametersOf({ client: { reader }, server }: RoutedSession, { types }: Statement): Bound[] {
  const start = reader.type === CLIENT.bind ? startOfBind(reader) : undefined
  return start === undefined ? [] : boundOf(start, types, isUtf8(server.parameters))
}

/** Whether a statement names no other tenant than the one with this key. */
export const namesOnly = (named: Named | undefined, key: Key, destinations: Destinations): boolean =>
  named?.lookUps.length === 0 && named.tenants.every((tenant) => destinations.keyOf(tenant) === key)

/**
 * Encodes look-up queries as an array of hex strings, the parameter of `COPY_LEASE.lookUpSql`. That statement runs each query,
 * and returns its result in hex, or NULL if it has none or fails.
 */
export const lookUpList = (lookUps: readonly string[]): string =>
  `{${lookUps.map((sql) => Buffer.from(sql).toString('hex')).join(',')}}`

/** Decodes the tenant in a result row of `COPY_LEASE.lookUpSql`. */
export const tenantIn = ([hex]: Row = []): string | undefined => hex && Buffer.from(hex, 'hex').toString()
