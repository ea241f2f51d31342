import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteText } from '../../db/quoting.ts'
import type { ListedTables } from './definitions.ts'
import { FIRST_USER_OID } from './fact-sql.ts'
import { CATALOGS, RELKINDS } from './object-kinds.ts'
import type { Refusal } from './object-kinds.ts'

// Finds objects that Meridian can neither replicate nor compare between regions: large objects, and kinds of objects that
// this release does not know. `meridian postgres check` and the agent (the process that manages a database) report them.

/** Objects that Meridian cannot keep safe. */
export interface RefusedObjects {
  readonly subject: string
  /** The text that follows the subject, and says what to do. */
  readonly message: string
  /** Whether the objects stop a first installation. */
  readonly blocks: boolean
}

const keysSql = (table: object): string => Object.keys(table).map(quoteText).join(', ')

/** A later PostgreSQL, or a fork of it, may have kinds of objects that `object-kinds.ts` lacks. */
const UNKNOWN_KINDS: Refusal = {
  sql: `select format('relations of the relkind %s, such as %s,', relkind, min(relname)) as subject, true as blocks
    from pg_class where oid >= ${FIRST_USER_OID} and relkind not in (${keysSql(RELKINDS)}) group by relkind
    union all select 'objects in the catalog ' || relname, true from pg_class c
    where relnamespace = 'pg_catalog'::regnamespace and relkind = 'r' and relname not in (${keysSql(CATALOGS)})
      and exists (select from pg_depend where classid = c.oid and objid >= ${FIRST_USER_OID})`,
  message: 'are unknown to this release, so they are neither replicated nor compared. Drop them, or upgrade Meridian',
}

const REFUSALS = new Set(Object.values(CATALOGS).flatMap((rule) => (rule.treatment === 'refused' ? rule.refusal : [])))

const REFUSED_SQL = [...REFUSALS, UNKNOWN_KINDS]
  .map(({ sql, message }) => `select subject, blocks, ${quoteText(message)} as message from (${sql}) found`)
  .join(' union all ')

/** Finds the objects whose kind `object-kinds.ts` refuses or lacks. It locks no table of the application. */
export const findRefusedObjects = (db: Database, { common }: ListedTables): Promise<RefusedObjects[]> =>
  rows(db, REFUSED_SQL, [common])
