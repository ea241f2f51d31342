// A user-defined type, such as an enum, has another OID in each region's database, but drivers cache the OIDs that they have
// seen. So when the proxy moves a session to another database, it must translate them. This file lists each database's types.

import { statement } from '../server-connection.ts'
import type { Row } from '../server-connection.ts'

/** Types from this OID on were made by users, and have another OID in each database. */
export const FIRST_USER_OID = 16_384

export interface UserType {
  /** A hash of the type's schema and name. */
  readonly name: string
  /** The type's `typtype`, or `a` for an array. */
  readonly kind: string
  /** The type that a domain, an array or a range is made of; the range of a multirange. */
  readonly inner: number
}

/** The types that users have made in one database, by their OID. */
export type TypeList = ReadonlyMap<number, UserType>

const OF_USERS = `pg_catalog.pg_type t where t.oid >= ${FIRST_USER_OID} and not pg_catalog.pg_is_other_temp_schema(typnamespace)`
/** Formats one type as `OID name kind inner`, the fields of `UserType`. `entryOf` parses that. */
const ENTRY = `pg_catalog.concat_ws(' ', t.oid, pg_catalog.md5(typnamespace::pg_catalog.regnamespace || '.' || typname),
  case when typtype = 'b' and typinput = 'pg_catalog.array_in'::pg_catalog.regproc then 'a' else typtype::text end,
  case typtype when 'd' then typbasetype
    when 'r' then (select rngsubtype from pg_catalog.pg_range where rngtypid = t.oid)
    when 'm' then (select rngtypid from pg_catalog.pg_range where rngmultitypid = t.oid) else typelem end)`
/**
 * Lists the user-defined types in one row. It returns no row if their checksum, made of the sums of their OIDs and of their
 * `xmin`, still equals $1.
 */
const READ = `select 'types', checksum, (select pg_catalog.string_agg(${ENTRY}, ',') from ${OF_USERS})
  from (select pg_catalog.concat(pg_catalog.sum(t.oid::pg_catalog.int8), ' ', pg_catalog.sum(t.xmin::text::pg_catalog.int8)) from ${OF_USERS}) now (checksum)
  where checksum <> $1`

/**
 * Caches the user-defined types of each database, by address. A session refreshes the lists when it leaves or enters a
 * database, and matches them by name to translate the OIDs that its client has cached.
 */
export class TypeLists {
  readonly #known = new Map<string, { readonly checksum: string; readonly list: TypeList }>()
  /** The databases that were asked since a list last changed. */
  readonly #current = new Set<string>()

  of(address: string): TypeList | undefined {
    return this.#known.get(address)?.list
  }

  /**
   * False if another database has shown changed types since this one was last asked. A migration changes the types of all
   * databases, so this list is then probably outdated.
   */
  isCurrent(address: string): boolean {
    return this.#current.has(address)
  }

  /** Builds the query that refreshes a database's list. Give its rows to {@link note}. */
  question(address: string): Buffer {
    return statement(READ, [this.#known.get(address)?.checksum ?? ''])
  }

  note(address: string, rows: readonly Row[]): void {
    const [, checksum, entries] = rows.find(([kind]) => kind === 'types') ?? []
    if (checksum !== undefined) {
      if (this.#known.has(address)) this.#current.clear()
      this.#known.set(address, { checksum, list: new Map(entries?.split(',').map(entryOf)) })
    }
    this.#current.add(address)
  }
}

function entryOf(text: string): [number, UserType] {
  const [oid, name = '', kind = '', inner] = text.split(' ')
  return [Number(oid), { name, kind, inner: Number(inner) }]
}
