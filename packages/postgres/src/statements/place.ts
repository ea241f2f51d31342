// Decides where a statement may run that defines, alters or drops an object. Replication carries only rows. So
// `REVOKE SELECT ON orders FROM intern` in one database would be acknowledged, while the intern goes on reading in the others.
// `allow-list.ts` has the place of each type of statement, and this file applies it to the objects that a statement names.

import type { AlterTableStmt, Node, RangeVar, RoleSpec } from 'libpg-query'
import { quoteName, quoteText } from '../db/quoting.ts'
import { OBJECT_PLACES, STATEMENT_PLACES } from './allow-list.ts'
import type { Place } from './allow-list.ts'
import { meanings } from './catalog.ts'
import type { Catalog, Table } from './catalog.ts'
import { namesOf } from './scope.ts'

/** Where one statement runs. */
export interface Placed {
  readonly place: Extract<Place, 'role' | 'server' | 'schema' | 'large-object'>
  /** The statement changes something of a role that the agents do not copy from the home. */
  readonly isUncopied?: boolean
  /** A query that gives a row if the statement is harmless after all, because it changes nothing, or the agents copy it. */
  readonly unless?: string | undefined
  /** The statement concerns only its session if all these names, which have no schema, mean temporary relations. */
  readonly shadowableNames?: readonly string[] | undefined
}

/** The fields by which the different types of statements name their objects. */
interface Fields {
  readonly objtype?: string
  readonly objectType?: string
  readonly removeType?: string
  readonly renameType?: string
  readonly targtype?: string
  readonly relation?: RangeVar
  readonly table?: RangeVar
  readonly view?: RangeVar
  readonly sequence?: RangeVar
  readonly typevar?: RangeVar
  readonly into?: { readonly rel?: RangeVar }
  readonly object?: Node
  readonly objects?: readonly Node[]
  readonly func?: { readonly objname?: Node[] }
  readonly funcname?: Node[]
  readonly domainname?: Node[]
  readonly defnames?: Node[]
  readonly typeName?: unknown
  readonly role?: RoleSpec | string
  readonly roles?: readonly Node[]
  readonly grantee_roles?: readonly Node[]
  readonly subname?: string
  readonly options?: readonly Node[]
  readonly if_not_exists?: boolean
}

const SERVER: Placed = { place: 'server' }
/** The name of each of these objects is that of its table, followed by its own. */
const PARTS_OF_TABLE = /^OBJECT_(?:COLUMN|POLICY|RULE|TABCONSTRAINT|TRIGGER)$/
/** The subcommands of ALTER TABLE that concern only storage and statistics. */
const STORAGE_COMMANDS =
  /^AT_(?:(?:Set|Reset)(?:Rel)?Options|Set(?:Statistics|Storage|Compression|TableSpace)|ClusterOn|DropCluster)$/
const UNCOPIED_ATTRIBUTES: ReadonlySet<string | undefined> = new Set([
  'superuser',
  'createrole',
  'createdb',
  'isreplication',
])
/** The agents copy passwords only with this function, which a managed service cannot have. */
const COPIES_PASSWORDS = `exists (select from pg_catalog.pg_proc
  where proname = 'change_role' and pronamespace = 'meridian'::pg_catalog.regnamespace)`
/** No proxy could admit a role with an MD5 password. */
const USES_SCRAM = `pg_catalog.current_setting('password_encryption') = 'scram-sha-256'`

/** Returns the place of a statement that changes objects, and undefined for any other statement. */
export function placeOf(node: Node, catalog: Catalog): Placed | undefined {
  const [type, fields]: [string, Fields] = (Object.entries(node) as [string, Fields][])[0] ?? ['', {}]
  const objectType = fields.objtype ?? fields.objectType ?? fields.removeType ?? fields.renameType ?? ''
  const ofType = STATEMENT_PLACES.get(type)
  const isMaterializing = 'CreateTableAsStmt' in node && objectType === 'OBJECT_MATVIEW'
  const place = isMaterializing ? 'schema' : ofType === 'object' ? OBJECT_PLACES.get(objectType) : ofType
  if (place === 'session' || place === 'data' || place === 'notification') return undefined
  if (place === 'server' || place === 'large-object') return { place }
  if (place === 'role') return placeOfRoleChange(node, fields)
  // A new table is a local one, unless it is a partition or inherits.
  const names = 'CreateStmt' in node ? (node.CreateStmt.inhRelations ?? []).map(nameOf) : namesIn(fields, objectType)
  const isLocal = (name: RangeVar): boolean => isTemporary(name) || isLocalObject(node, place, name, catalog)
  const hasNames = fields.targtype !== 'ACL_TARGET_ALL_IN_SCHEMA' && (names.length > 0 || 'CreateStmt' in node)
  if (hasNames && names.every(isLocal)) return SERVER
  const shared = names.filter((name) => !isLocal(name))
  const isOfRelations = hasNames && (place === 'table' || place === 'relation' || place === 'index')
  const mayBeShadowed = isOfRelations && shared.every(({ schemaname }) => schemaname === undefined)
  return {
    place: 'schema',
    unless: fields.if_not_exists === true ? existsSql(node, names[0]) : undefined,
    shadowableNames: mayBeShadowed ? shared.map(({ relname = '' }) => relname) : undefined,
  }
}

/** Returns a query that gives a row if temporary relations of the session hide all the permanent ones that a statement names. */
export function shadowedSql(node: Node, catalog: Catalog): string | undefined {
  const conditions = placeOf(node, catalog)?.shadowableNames?.map(
    (name) => `exists (select from pg_catalog.pg_class
      where oid = pg_catalog.to_regclass(${quoteText(quoteName(name))}) and relpersistence = 't')`,
  )
  return conditions && `select 1 where ${conditions.join(' and ')}`
}

function nameOfPath(path: readonly Node[] | undefined): RangeVar {
  const [relname = '', schemaname] = namesOf(path).toReversed()
  return schemaname === undefined ? { relname } : { relname, schemaname }
}

function nameOf(node: Node): RangeVar {
  if ('RangeVar' in node) return node.RangeVar
  if ('TypeName' in node) return nameOfPath(node.TypeName.names)
  if ('ObjectWithArgs' in node) return nameOfPath(node.ObjectWithArgs.objname)
  return nameOfPath('List' in node ? node.List.items : [node])
}

/** Returns the objects that a statement changes. A column, trigger or other part of a table is given as that table. */
function namesIn(fields: Fields, objectType: string): RangeVar[] {
  const relation =
    fields.relation ?? fields.table ?? fields.view ?? fields.sequence ?? fields.typevar ?? fields.into?.rel
  if (relation !== undefined) return [relation]
  const path = fields.funcname ?? fields.domainname ?? fields.defnames ?? fields.func?.objname ?? fields.typeName
  if (Array.isArray(path)) return [nameOfPath(path)]
  return (fields.objects ?? (fields.object ? [fields.object] : [])).map((node) =>
    PARTS_OF_TABLE.test(objectType) && 'List' in node ? nameOfPath(node.List.items?.slice(0, -1)) : nameOf(node),
  )
}

const isTemporary = ({ relpersistence, schemaname = '' }: RangeVar): boolean =>
  relpersistence === 't' || /^pg_temp(?:_\d+)?$/.test(schemaname)

const isView = ({ stored }: Table): boolean => stored.view !== null || Boolean(stored.materialized)

/** Whether the other databases need not know of what a statement does to the permanent or missing object of this name. */
function isLocalObject(node: Node, place: Place | undefined, name: RangeVar, catalog: Catalog): boolean {
  const { schemaname, relname = '' } = name
  const tables = meanings(catalog.tables.get(relname), schemaname, ({ stored }) => stored)
  if (place === 'relation') return tables.length === 0
  if (place === 'index' && 'IndexStmt' in node)
    return node.IndexStmt.unique !== true || tables.every(({ kind }) => kind === 'local')
  const isStorageChange = (table: Table): boolean =>
    'AlterTableStmt' in node && keepsDefinition(node.AlterTableStmt, table)
  if (place === 'table')
    return tables.every((table) => !isView(table) && (table.kind === 'local' || isStorageChange(table)))
  if (place !== 'index') return false
  return meanings([...catalog.tables.values()].flat(), schemaname, ({ stored }) => stored)
    .filter(({ stored }) => stored.uniques.some((index) => index.name === relname))
    .every((table) => table.kind === 'local' || isStorageChange(table))
}

/** Whether ALTER TABLE changes only storage and statistics, or adds a column IF NOT EXISTS that the table has. */
const keepsDefinition = ({ cmds = [] }: AlterTableStmt, table: Table): boolean =>
  cmds.every((node) => {
    const { subtype = '', missing_ok: mayExist, def } = 'AlterTableCmd' in node ? node.AlterTableCmd : {}
    const added = subtype === 'AT_AddColumn' && def !== undefined && 'ColumnDef' in def ? def.ColumnDef.colname : ''
    return STORAGE_COMMANDS.test(subtype) || (mayExist === true && table.columns.has(added ?? ''))
  })

/** Returns a query that gives a row if the object of CREATE ... IF NOT EXISTS exists. Many applications run these when they start. */
function existsSql(node: Node, name: RangeVar | undefined): string | undefined {
  if ('CreateExtensionStmt' in node)
    return `select 1 from pg_catalog.pg_extension where extname = ${quoteText(node.CreateExtensionStmt.extname ?? '')}`
  if ('CreateSchemaStmt' in node)
    return `select 1 from pg_catalog.pg_namespace where nspname = ${quoteText(node.CreateSchemaStmt.schemaname ?? '')}`
  if (name === undefined || 'DefineStmt' in node) return undefined
  const path = [name.schemaname, 'IndexStmt' in node ? node.IndexStmt.idxname : name.relname]
  const qualified = path.flatMap((part) => (part === undefined ? [] : quoteName(part))).join('.')
  return `select pg_catalog.to_regclass(${quoteText(qualified)})`
}

function placeOfRoleChange(node: Node, fields: Fields): Placed {
  // Each server has its own comments and labels of roles.
  if ('CommentStmt' in node || 'SecLabelStmt' in node) return SERVER
  // ALTER ROLE ALL is a setting of the database.
  if ('AlterRoleSetStmt' in node && fields.role === undefined) return { place: 'schema' }
  const options = (fields.options ?? []).flatMap((option) => ('DefElem' in option ? option.DefElem : []))
  const givesUncopied = options.some(
    ({ defname, arg }) => UNCOPIED_ATTRIBUTES.has(defname) && arg && 'Boolean' in arg && arg.Boolean.boolval === true,
  )
  const password = options.find(({ defname }) => defname === 'password')
  const text = password?.arg && 'String' in password.arg ? password.arg.String.sval : undefined
  if (givesUncopied || text === 'md5') return { place: 'role', isUncopied: true }
  if ('CreateRoleStmt' in node)
    return { place: 'role', isUncopied: text !== undefined, unless: `select 1 where ${USES_SCRAM}` }
  const listed = (fields.roles ?? fields.grantee_roles ?? []).map((each) => ('RoleSpec' in each ? each.RoleSpec : {}))
  const roles =
    listed.length > 0 ? listed : [typeof fields.role === 'object' ? fields.role : { rolename: fields.subname }]
  const names = roles.map(({ roletype, rolename }: { roletype?: string; rolename?: string | undefined }) => {
    if (rolename !== undefined) return quoteText(rolename)
    return roletype === 'ROLESPEC_SESSION_USER' ? 'session_user' : 'current_user'
  })
  // The agents never change an administrator.
  const unless = `select 1 where not exists (select from pg_catalog.pg_roles changed, pg_catalog.pg_roles administrator
    where changed.rolname in (${names.join(', ')}) and pg_catalog.pg_has_role(changed.oid, administrator.oid, 'member')
      and (administrator.rolsuper or administrator.rolcreaterole or administrator.rolreplication))`
  return {
    place: 'role',
    isUncopied: true,
    unless: password ? `${unless} and ${COPIES_PASSWORDS} and ${USES_SCRAM}` : unless,
  }
}
