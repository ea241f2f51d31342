import { MeridianError, STOPPED_UPGRADE } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { NO_TENANT } from '../db/keys.ts'
import type { KeyType } from '../db/keys.ts'
import type { QualifiedName } from '../db/quoting.ts'
import { CLAIMS, TOMBSTONES, viaOf } from '../db/tables-file.ts'
import type { DirectoryTable, Tables } from '../db/tables-file.ts'
import { directoryColumnSql, directoryViaSql } from './sql/kind-sql.ts'

// Reads what `meridian postgres install` has recorded in a database: the version of Meridian's schema, and the kind of each
// application table. Commands and agents call this before they rely on the fence, the triggers that refuse writes to
// tenants owned elsewhere. Tenant tables have a tenant column, global tables are replicated whole, shared tables are only
// compared between regions, and local tables are left alone.

/** Version of the schema `meridian`. `install` upgrades earlier ones. */
export const SCHEMA_VERSION = 7
/** The first schema version with local tables, a custom tenant setting, and subscriptions that several ranges share. */
const SHARED_STREAMS_SCHEMA = 3
/** The schema version of 0.8.0, the oldest beside which processes of this release run. */
const ROLLING_SCHEMA = 6
/** The first schema version with directory tables. */
const DIRECTORY_SCHEMA = 6

export const OUTDATED =
  'has the fence of an earlier Meridian. Run `meridian postgres install` for the databases of all regions'

export const tooOld = (): MeridianError =>
  new MeridianError('CONFIG_INVALID', `this database has the schema of a release before 0.8.0: ${STOPPED_UPGRADE}`)

/** What `install` has recorded in a database. Tables have their present names, and are sorted by them. */
export interface Installation extends Tables {
  readonly keyType: KeyType
  /** False while `install` or `uninstall` runs, or if one was interrupted: a table may lack its fence. */
  readonly complete: boolean
  /** Whether an earlier release has installed the schema. */
  readonly isOutdated: boolean
  /** Set if that release is too old for a rolling upgrade. */
  readonly isTooOld?: true
  /** Set if release 0.4.0 has installed the schema. */
  readonly isFirstRelease?: true
}

const isTombstoneTable = ({ schema, name }: QualifiedName): boolean =>
  schema === TOMBSTONES.schema && name === TOMBSTONES.name

const isClaimTable = ({ schema, name }: QualifiedName): boolean => schema === CLAIMS.schema && name === CLAIMS.name

/** SQL for the directory tables as JSON. A record counts only while its table is global. */
const DIRECTORY = `(select json_agg(json_build_object('schema', nspname, 'name', relname,
    'column', ${directoryColumnSql('c.oid')}, 'via', ${directoryViaSql('c.oid')}) order by nspname, relname)
  from meridian.directory_table join meridian.listed_table using (relation)
    join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace
  where position = 1 and tenant_column = '')`

type StoredDirectoryTable = QualifiedName & { readonly column: string | null; readonly via: string[] | null }

const directoryTableOf = ({ column, via, ...table }: StoredDirectoryTable): DirectoryTable => ({
  ...table,
  ...(column === null ? viaOf(via ?? []) : { column }),
})

/** Undefined if nothing is installed. @throws MeridianError VERSION_MISMATCH if a later version has installed it. */
export async function findInstallation(db: Database): Promise<Installation | undefined> {
  if ((await value(db, `select to_regclass('meridian.installation')`)) === undefined) return undefined
  const [head] = await rows<{ version: number; keyspace: KeyspaceName; key_type: KeyType; complete: boolean }>(
    db,
    'select version, keyspace, key_type, complete from meridian.installation',
  )
  if (head === undefined) return undefined
  if (head.version > SCHEMA_VERSION) {
    throw new MeridianError(
      'VERSION_MISMATCH',
      `the schema meridian has version ${head.version}, and this program knows ${SCHEMA_VERSION}. Use a later Meridian`,
    )
  }
  const listed = await rows<{ schema: string; name: string; column: string | null }>(
    db,
    `select n.nspname as schema, c.relname as name, t.tenant_column as column
     from meridian.listed_table t join pg_class c on c.oid = t.relation join pg_namespace n on n.oid = c.relnamespace
     order by 1, 2`,
  )
  const isOutdated = head.version < SCHEMA_VERSION
  const isFirstRelease = head.version < SHARED_STREAMS_SCHEMA
  const [more] = isFirstRelease
    ? []
    : await rows<{ local: QualifiedName[]; setting: string | null; directory: StoredDirectoryTable[] | null }>(
        db,
        `select (select name from meridian.tenant_setting) as setting,
           ${head.version < DIRECTORY_SCHEMA ? 'null' : DIRECTORY} as directory,
           coalesce(json_agg(json_build_object('schema', nspname, 'name', relname) order by nspname, relname), '[]') as local
         from meridian.local_table join pg_class c on c.oid = relation join pg_namespace n on n.oid = c.relnamespace`,
      )
  return {
    keyspace: head.keyspace,
    keyType: head.key_type,
    complete: head.complete,
    isOutdated,
    ...(head.version < ROLLING_SCHEMA && { isTooOld: true }),
    ...(isFirstRelease && { isFirstRelease }),
    tables: listed.flatMap(({ column, ...table }) =>
      column === null || column === NO_TENANT ? [] : [{ ...table, column }],
    ),
    shared: listed.flatMap(({ column, ...table }) => (column === null ? [table] : [])),
    global: listed.flatMap(({ column, ...table }) =>
      column === NO_TENANT && !isTombstoneTable(table) && !isClaimTable(table) ? [table] : [],
    ),
    ...(more?.directory && { directory: more.directory.map(directoryTableOf) }),
    ...(listed.some(isTombstoneTable) && { hasTombstones: true }),
    ...(listed.some(isClaimTable) && { hasClaims: true }),
    local: more?.local ?? [],
    ...(more?.setting && { setting: more.setting }),
  }
}

/** @throws MeridianError CONFIG_INVALID if the database has a schema that only `install` may read */
export async function assertNotTooOld(db: Database): Promise<void> {
  if ((await value(db, `select to_regclass('meridian.installation')`)) === undefined) return
  if (await value(db, `select version < ${ROLLING_SCHEMA} from meridian.installation`)) throw tooOld()
}

/** @throws MeridianError CONFIG_INVALID unless the fence of this release is installed on all tables. */
export async function readInstallation(db: Database): Promise<Installation> {
  const found = await findInstallation(db)
  if (found?.isTooOld === true) throw tooOld()
  if (found?.isOutdated === true) throw new MeridianError('CONFIG_INVALID', `this database ${OUTDATED}`)
  if (found?.complete === true) return found
  const what = found === undefined ? 'is not installed' : 'is installed only in part'
  throw new MeridianError('CONFIG_INVALID', `the fence ${what} in this database. Run \`meridian postgres install\``)
}

/** Counts Meridian's replication slots and subscriptions in this database. */
export async function countStreams(db: Database): Promise<number> {
  return Number(
    await value(
      db,
      `select (select count(*) from pg_replication_slots where database = current_database() and slot_name ~ '^meridian_[0-9a-f]{12}_')
            + (select count(*) from pg_subscription where subname ~ '^meridian_[0-9a-f]{12}_'
                 and subdbid = (select oid from pg_database where datname = current_database()))`,
    ),
  )
}
