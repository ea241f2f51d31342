import type { Recorder } from '@meridian/history'
import type { WorldPostgres } from '@meridian/lab'
import { findPostgres, rows, tablesFile } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import type { Place } from '../cities/place.ts'

/** A country with its places. */
export interface Tenant {
  readonly country: string
  readonly places: readonly Place[]
}

/** One resident moves to another place of the same country. */
export interface Relocation {
  readonly country: string
  readonly id: string
  readonly origin: number
  readonly target: number
}

/**
 * The places of GeoNames in PostgreSQL. A country is a tenant, and no transaction changes its population.
 *
 * @throws MeridianError TOOL_MISSING
 */
export function census(keyspace: string, places: readonly Place[]): WorldPostgres {
  return {
    programs: findPostgres()[0],
    keyType: 'text',
    tables: tablesFile.parse({ keyspace, column: 'country', tables: ['places', 'relocations'] }),
    async create(db, position) {
      await db.query(`
        create table places (
          country text, id integer, name text not null, population integer not null, primary key (country, id));
        create table relocations (
          country text, id text, origin integer not null, target integer not null, primary key (country, id))`)
      if (position > 0) return
      await db.query(
        'insert into places select * from unnest($1::text[], $2::integer[], $3::text[], $4::integer[])',
        (['country', 'id', 'name', 'population'] as const).map((column) => places.map((place) => place[column])),
      )
    },
  }
}

/** One transaction that changes three rows. It is one statement, so it takes one round trip. */
export async function relocate(db: Database, { country, id, origin, target }: Relocation): Promise<void> {
  await db.query({
    name: 'relocate',
    text: `with counted as (
             update public.places set population = population + case id when $3 then -1 else 1 end
             where country = $1 and id in ($3, $4))
           insert into public.relocations values ($1, $2, $3, $4)`,
    values: [country, id, origin, target],
  })
}

/** Records the transactions and the population that this database has of a tenant. */
export async function recordStored(db: Database, recorder: Recorder, { country, places }: Tenant): Promise<void> {
  const t0 = recorder.now()
  const [stored] = await rows<{ ids: string[]; sum: string | null }>(
    db,
    `select array(select id from public.relocations where country = $1) as ids,
            (select sum(population) from public.places where country = $1) as sum`,
    [country],
  )
  recorder.record({
    kind: 'txn.stored',
    t0,
    tenant: country,
    ids: stored?.ids ?? [],
    sum: Number(stored?.sum ?? 0),
    expectedSum: places.reduce((sum, { population }) => sum + population, 0),
  })
}

/** Records how many places this database has of each of these tenants. */
export async function recordCounts(db: Database, recorder: Recorder, tenants: readonly Tenant[]): Promise<void> {
  const found = await rows<{ country: string; count: string }>(
    db,
    'select country, count(*) from public.places where country = any($1) group by country',
    [tenants.map(({ country }) => country)],
  )
  const counts = new Map(found.map(({ country, count }) => [country, Number(count)]))
  for (const { country, places } of tenants)
    recorder.record({ kind: 'count', country, expected: places.length, counted: counts.get(country) ?? 0 })
}

/** A transaction in the JSON of `quarantine list --shard`. */
export interface ListedTransaction {
  readonly id: string
  readonly document: {
    readonly changes?: readonly { readonly table: string; readonly new?: { readonly id?: string } }[]
  }
}

/** The id of its relocation. An entry without one gets a name that no client has used. */
export const relocationOf = ({ id, document }: ListedTransaction): string =>
  document.changes?.find(({ table }) => table === 'relocations')?.new?.id ?? `entry ${id}`
