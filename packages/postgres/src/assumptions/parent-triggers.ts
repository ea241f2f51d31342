import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteName, quoteTable } from '../db/quoting.ts'
import type { QualifiedName } from '../db/quoting.ts'
import { isSame } from '../setup/catalog.ts'
import { KEYS_TO_TENANTS, PARENT_TRIGGERS } from '../stored/global/tenant-parents-sql.ts'
import { withShortLockWait } from '../stored/table-locks.ts'

// Few schemas have a foreign key from a global table to a tenant table, so only the two tables of such a key get the triggers of
// `stored/global/tenant-parents-sql.ts`. The agent adds them, because a key can come with an installation, an upgrade, a
// migration or a change of a table's kind. A trigger whose key has gone does nothing.

type Missing = QualifiedName & { readonly action: keyof typeof PARENT_TRIGGERS }

const EVENTS = { find_parents: 'insert or update', await_references: 'update or delete' }

const MISSING = `select distinct nspname as schema, relname as name, action
  from ${KEYS_TO_TENANTS},
    lateral (values (child.relation, 'find_parents'), (referenced.relation, 'await_references')) wanted (relation, action)
    join pg_class c on c.oid = wanted.relation join pg_namespace n on n.oid = relnamespace
  where (select complete from meridian.installation)
    and not exists (select from pg_trigger where tgrelid = c.oid and tgfoid = to_regproc('meridian.' || action))`

export async function addParentTriggers(db: Database): Promise<void> {
  for (const table of await rows<Missing>(db, MISSING)) {
    const { action } = table
    const add = async (): Promise<void> => {
      // A migration or `uninstall` may have changed the table before the lock was granted.
      if (!(await rows<Missing>(db, MISSING)).some((each) => isSame(each, table) && each.action === action)) return
      await db.query(`create or replace trigger ${quoteName(PARENT_TRIGGERS[action])} after ${EVENTS[action]}
        on ${quoteTable(table)} for each row execute function meridian.${action}()`)
    }
    await withShortLockWait(db, [table], add, 'share row exclusive')
  }
}
