import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { Tables } from '../../db/tables-file.ts'
import type { Progression, SequenceOptions } from '../../stored/sequence-layout.ts'
import { nonLocalSequencesSql, SEQUENCE_STEP } from '../../stored/sql/sequence-sql.ts'
import { oidsOf } from '../catalog.ts'
import type { Column, Relation } from '../catalog.ts'
import type { OnProgress } from './finding.ts'

// Reads the sequences of one database, and the ids that its tables hold. From these, `meridian postgres check` plans how to
// give each region's sequence its own offset modulo 16, so that no two regions generate the same id.

const TYPE_MAX = new Map([
  ['int2', 2n ** 15n - 1n],
  ['int4', 2n ** 31n - 1n],
])

/** A sequence as the catalog shows it to any role. */
export interface CatalogSequence extends QualifiedName {
  /** The sequence belongs to an extension, or to a table that is neither replicated nor shared (filled alike in every region). */
  readonly isLocal: boolean
  /** A function of the application that passes the name of this local sequence to `nextval`. */
  readonly caller: string | null
  /** The connected role has the rights of the sequence's owner. */
  readonly isOwned: boolean
  readonly isUnlogged: boolean
  readonly mayUseSchema: boolean
  readonly maySelect: boolean
}

/** A column whose default or identity comes from a sequence. */
export interface SequenceUse {
  readonly table: Relation
  readonly column: Column
}

/** A sequence in one database. `min` and `max` also respect the types of its columns. */
export interface SequenceState extends SequenceOptions, Progression {
  /** The last value that the sequence generated. Before the first `nextval`, this equals `next`. */
  readonly last: bigint
}

const SEQUENCES = `
with calls as materialized (
  select proname, found[1] as name from pg_proc p, regexp_matches(prosrc, $2, 'gi') found
  where p.oid > 16383 and not exists (select from pg_depend where classid = 'pg_proc'::regclass and objid = p.oid and deptype = 'e'))
select nspname as schema, relname as name, is_local as "isLocal", pg_has_role(relowner, 'usage') as "isOwned",
  (select min(proname::text) from calls where is_local and lower(name) = lower(relname)) as caller,
  relpersistence = 'u' as "isUnlogged",
  has_schema_privilege(n.oid, 'usage') as "mayUseSchema", has_sequence_privilege(seqrelid, 'select') as "maySelect"
from pg_sequence join pg_class c on c.oid = seqrelid join pg_namespace n on n.oid = relnamespace,
  lateral (select seqrelid not in (${nonLocalSequencesSql(oidsOf('$1::text[]'))}) as is_local) kind
where relpersistence <> 't' and nspname <> 'meridian' order by 1, 2`
const NEXTVAL_CALL = String.raw`nextval\s*\(\s*'(?:[^'.]*\.)?"?([^'"]+)`

/** All sequences except temporary ones and those of Meridian. */
export function readSequences(db: Database, { tables, shared, global = [] }: Tables): Promise<CatalogSequence[]> {
  return rows(db, SEQUENCES, [[...tables, ...shared, ...global].map(quoteTable), NEXTVAL_CALL])
}

export async function readState(
  db: Database,
  sequence: QualifiedName,
  uses: readonly SequenceUse[],
): Promise<SequenceState> {
  const name = quoteTable(sequence)
  const limits = uses.flatMap(({ column }) => TYPE_MAX.get(column.base ?? '') ?? []).map(String)
  const [row] = await rows<Record<'step' | 'last' | 'min' | 'max', string> & { called: boolean; cycles: boolean }>(
    db,
    `select seqincrement as step, last_value as last, is_called as called, seqcycle as cycles,
       greatest(seqmin, -top - 1) as min, least(seqmax, top) as max
     from ${name}, pg_sequence, (select min(each) as top from unnest($2::int8[]) each) columns where seqrelid = $1::regclass`,
    [name, limits],
  )
  if (row === undefined) throw new Error(`assertion: ${name} is no sequence`)
  const [step, last, min, max] = [BigInt(row.step), BigInt(row.last), BigInt(row.min), BigInt(row.max)]
  return { step, last, next: row.called ? last + step : last, min, max, cycles: row.cycles }
}

/** For each column and each remainder modulo 16, the stored id that lies furthest in the direction of the sequence. */
export async function readStoredIds(
  db: Database,
  uses: readonly SequenceUse[],
  step: bigint,
  onProgress: OnProgress,
): Promise<bigint[]> {
  const ids: bigint[] = []
  for (const { table, column } of uses.filter((use) => /^int[248]$/.test(use.column.base ?? ''))) {
    onProgress(`checking the ids of ${formatTable(table)}`)
    const name = quoteName(column.name)
    const sql = `select array(select ${step < 0n ? 'min' : 'max'}(${name})::text from ${quoteTable(table)}
      where ${name} is not null group by ${name} % ${SEQUENCE_STEP})`
    ids.push(...((await value<string[]>(db, sql)) ?? []).map(BigInt))
  }
  return ids
}
