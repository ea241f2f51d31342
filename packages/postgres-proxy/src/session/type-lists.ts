import { statement } from '../server-connection.ts'
import type { Row } from '../server-connection.ts'

/** Types from this OID on were made by users, and have another OID in each database. */
export const FIRST_USER_OID = 16_384

/** The OID of each type that users have made in one database, by its name. */
export type TypeList = ReadonlyMap<string, number>

const OF_USERS = `pg_catalog.pg_type t where t.oid >= ${FIRST_USER_OID} and not pg_catalog.pg_is_other_temp_schema(typnamespace)`
/** No row while nothing has changed. */
const READ = `select 'types', stamp, (select pg_catalog.string_agg(t.oid || ' ' || pg_catalog.md5(
    typnamespace::pg_catalog.regnamespace || '.' || typname), ',') from ${OF_USERS})
  from (select pg_catalog.concat(pg_catalog.sum(t.oid::pg_catalog.int8), ' ', pg_catalog.sum(t.xmin::text::pg_catalog.int8)) from ${OF_USERS}) now (stamp)
  where stamp <> $1`

/** The types of each database, by its address. Sessions read them when they come and go. */
export class TypeLists {
  readonly #known = new Map<string, { readonly stamp: string; readonly list: TypeList }>()

  of(address: string): TypeList | undefined {
    return this.#known.get(address)?.list
  }

  /** For `ask`. Give its rows to {@link note}. */
  question(address: string): Buffer {
    return statement(READ, [this.#known.get(address)?.stamp ?? ''])
  }

  note(address: string, rows: readonly Row[]): void {
    const [, stamp, pairs] = rows.find(([kind]) => kind === 'types') ?? []
    if (stamp === undefined) return
    const list = (pairs?.split(',') ?? []).map((pair): [string, number] => [pair.slice(-32), Number.parseInt(pair, 10)])
    this.#known.set(address, { stamp, list: new Map(list) })
  }
}
