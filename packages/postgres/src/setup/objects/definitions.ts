import { rows, transaction, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { ROUTINES_SQL } from './code-facts.ts'
import { preconditions } from './fact-sql.ts'
import { CATALOGS, RELKINDS } from './object-kinds.ts'
import { acrossMajors, withinMajor } from './printed-sql.ts'
import { relationsSql } from './relation-facts.ts'
import { ROLES_SQL } from './role-facts.ts'

// Detects schema drift between the regions' databases. Replication carries only rows, so a function that was replaced in
// one region would give a tenant other results after a move. `meridian postgres check` and the agent (the process that
// manages a database) read each database's definitions as named hashes, and compare them.

/** The OIDs of the tables in the tables file, in which the user says how each table is distributed. */
export interface ListedTables {
  /** The tables that are replicated, or that the user fills alike in every region. */
  readonly common: readonly number[]
  /** The tables in which each region has its own rows. */
  readonly local: readonly number[]
}

/** Everything besides the rows that decides the result of a statement in one database. */
export interface Definitions {
  readonly major: number
  readonly facts: readonly Fact[]
}

/** One compared property of a database. Values leave the database only as hashes. */
interface Fact {
  /** Names the fact for people, as in `the default of tasks.state`. */
  readonly what: string
  /** The fact is compared only if both databases have the facts with these names. */
  readonly needs: readonly string[]
  /** The hash for servers of the same major version. Null if the fact is only a precondition of others. */
  readonly hash: string | null
  /** The hash for servers of different major versions. */
  readonly portableHash: string | null
}

const NAMED_MAX = 5

const COMPARED = Object.entries(CATALOGS).flatMap(([catalog, rule]) =>
  rule.treatment === 'compared' ? { catalog, facts: rule.facts } : [],
)
const NOUNS = Object.entries(RELKINDS).flatMap(([kind, { noun, partOf }]) => (partOf ? [] : `('${kind}', '${noun}')`))
const MAJOR = `current_setting('server_version_num')::int / 10000`

/** The query for all facts. Several catalogs may describe one object, so the hashes of all rows with the same name are added. */
const FACTS_SQL = `
with relations as (${relationsSql(`values ${NOUNS.join(', ')}`)}), routines as (${ROUTINES_SQL}), roles as (${ROLES_SQL}),
major (name) as (select 'PostgreSQL ' || ${MAJOR}),
facts (what, needs, exact, printed) as materialized (
  ${[preconditions('name', 'major'), ...COMPARED.flatMap(({ facts }) => facts)].join('\nunion all ')})
select what, min(needs) as needs, sum(hashtextextended(exact || normalized, 0)) as hash,
  sum(hashtextextended(exact || ${acrossMajors('normalized')}, 0)) as "portableHash"
from facts, ${withinMajor('printed')} normalized where what is not null group by what`

/**
 * SQL for a text that changes whenever the definitions may have changed, and costs far less to read. Each change of a
 * catalog row gives it another `xmin`. Only superusers may read `pg_authid`, so its public view stands in for it.
 */
export const FINGERPRINT_SQL: string = `concat_ws(' ', pg_conf_load_time(), ${COMPARED.map(({ catalog }) =>
  catalog === 'pg_authid'
    ? '(select sum(hashtext(r::text)) from pg_roles r)'
    : `(select sum(hashtext(xmin::text)) from ${catalog})`,
).join(', ')})`

/**
 * Reads the facts of every compared catalog. Any role may do so. The server's default settings are complete only on a
 * connection with `showsDefaults`.
 *
 * @param lockTimeout limits each wait for a table or view that DDL has locked
 */
export function readDefinitions(db: Database, tables: ListedTables, lockTimeout: string): Promise<Definitions> {
  const read = async (): Promise<Definitions> => ({
    major: Number(await value(db, `select ${MAJOR}`)),
    facts: await rows<Fact>(db, FACTS_SQL, [tables.common, tables.local]),
  })
  return transaction(db, read, { lock_timeout: lockTimeout })
}

/** The sorted names of the facts that differ between two databases, or that one of them lacks. */
export function differences(own: Definitions, theirs: Definitions): string[] {
  const namesOf = ({ facts }: Definitions): Set<string> => new Set(facts.map(({ what }) => what))
  const common = namesOf(own).intersection(namesOf(theirs))
  const hashesOf = ({ facts }: Definitions): Map<string, string | null> =>
    new Map(
      facts
        .filter(({ needs, hash }) => hash !== null && needs.every((each) => common.has(each)))
        .map(({ what, hash, portableHash }) => [what, own.major === theirs.major ? hash : portableHash]),
    )
  const [here, there] = [hashesOf(own), hashesOf(theirs)]
  return [...new Set([...here.keys(), ...there.keys()])].filter((what) => here.get(what) !== there.get(what)).toSorted()
}

/** Names the first differences, and says how to remove them. The text follows "because of". */
export function explainDifferences(names: readonly string[], namedMax: number = NAMED_MAX): string {
  const more = names.length > namedMax ? `, and ${names.length - namedMax} more` : ''
  const has = (prefix: string): boolean => names.some((name) => name.startsWith(prefix))
  return [
    `${names.slice(0, namedMax).join(', ')}${more}`,
    'Make each the same in all databases, as with: meridian schema run',
    ...(has('the default setting ') ? ['For a setting, run ALTER DATABASE ... SET in every region'] : []),
    ...(has('the encoding or locale ') ? ['A database gets its locale only from CREATE DATABASE'] : []),
  ].join('. ')
}
