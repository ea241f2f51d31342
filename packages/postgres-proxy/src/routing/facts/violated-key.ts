// Reads an error for a violated unique or foreign key, and looks whether the committed rows of the database still violate that
// key. `routing/key-check.ts` needs this to tell a real violation from one that a lagging copy has caused. The transaction has
// failed, so the queries use another connection, with the session's login.

import { systemClock, withTimeLimit } from '@meridian/loop'
import { COPY_LEASE, quoteName, quoteText } from '@meridian/postgres'
import type { TableKind } from '@meridian/postgres/statements'
import { statement } from '../../server-connection.ts'
import type { errorFields } from '../../wire/messages.ts'
import type { RoutedSession } from '../routed-session.ts'
import { lookUpList, tenantIn } from './owners.ts'

const QUERY_MS = 5_000
/** The functions of PostgreSQL that report these violations. An application may raise the same SQLSTATEs for its own reasons. */
const [UNIQUE_CHECK, FOREIGN_KEY_CHECK] = ['_bt_check_unique', 'ri_ReportViolation']
/** Matches a detail such as `Key (a, b)=(1, x) already exists.`, and captures the values and the rest. */
const DETAIL = /\)=\((.*)\)([^)]*)$/s

export interface Violation {
  /** What the write has met: a `duplicate` of its value, a missing `parent`, or a `child` that refers to its row. */
  readonly kind: 'duplicate' | 'parent' | 'child'
  readonly schema: string
  /** The table that has the constraint. */
  readonly table: string
  readonly constraint: string
  /** The key's values as one text. PostgreSQL hides them from a role that may not see the row. */
  readonly values: string | undefined
}

/** The table in which the constraint has searched. */
export interface SearchedKey {
  readonly table: string
  readonly kind: TableKind
  /** The key has the tenant column, so the search has stayed within the written row's tenant. */
  readonly isWithinTenant: boolean
  /** A query for the tenant of a matching row as a JSON array, which is empty without one. Undefined if values are hidden. */
  readonly sql: string | undefined
}

export interface Finding {
  readonly isViolated: boolean
  /** The tenant of the duplicate or the child. Null if that row has none. */
  readonly tenant: string | null | undefined
}

export function violationIn(fields: ReturnType<typeof errorFields>): Violation | undefined {
  const [routine, schema, table, constraint] = ['R', 's', 't', 'n'].map((name) => fields.get(name))
  if (routine !== UNIQUE_CHECK && routine !== FOREIGN_KEY_CHECK) return undefined
  if (schema === undefined || table === undefined || constraint === undefined) return undefined
  const [, values, rest = ''] = DETAIL.exec(fields.get('D') ?? '') ?? []
  // In any language, the detail ends with the other table of the key. For a delete, that is the one with the constraint.
  const namesChild = rest.split(/["«»“”„]/).some((word) => word.trim() === table) && !rest.includes('not present')
  return {
    kind: routine === UNIQUE_CHECK ? 'duplicate' : namesChild ? 'child' : 'parent',
    schema,
    table,
    constraint,
    values,
  }
}

/**
 * A query for the searched table, its key columns, their equality operators, and the condition of a partial index. The operators
 * are named with their schema, because that of a type such as `citext` is not on the search path.
 */
function definitionSql({ kind, schema, table, constraint }: Violation): string {
  const oidOf = (name: string): string => `to_regclass(${quoteText(`${quoteName(schema)}.${quoteName(name)}`)})`
  const [relation, numbers, operators] =
    kind === 'parent' ? ['confrelid', 'confkey', 'conppeqop'] : ['conrelid', 'conkey', 'conffeqop']
  const columns =
    kind === 'duplicate'
      ? `select indrelid, n, pg_get_indexdef(indexrelid, n, true), amopopr, pg_get_expr(indpred, indrelid)
         from pg_index cross join generate_series(1, indnkeyatts) n join pg_opclass c on c.oid = indclass[n - 1]
           join pg_amop on amopfamily = opcfamily and amoplefttype = opcintype and amoprighttype = opcintype and amopstrategy = 3
         where indexrelid = ${oidOf(constraint)}`
      : `select ${relation}, n, quote_ident(attname), ${operators}[n], null
         from pg_constraint cross join generate_subscripts(conkey, 1) n
           join pg_attribute on attrelid = ${relation} and attnum = ${numbers}[n]
         where conrelid = ${oidOf(table)} and conname = ${quoteText(constraint)}`
  return `select jsonb_build_array(nspname, relname, condition,
      jsonb_agg(jsonb_build_array(name, format('operator(%s.%s)', oprnamespace::regnamespace, oprname)) order by place))
    from (${columns}) key (relation, place, name, equality, condition) join pg_operator o on o.oid = equality
      join pg_class r on r.oid = relation join pg_namespace s on s.oid = relnamespace
    group by nspname, relname, condition`
}

type Definition = [schema: string, table: string, condition: string | null, columns: [name: string, operator: string][]]

/** Returns undefined if the constraint or its table is not known. */
export async function searchedBy(session: RoutedSession, violation: Violation): Promise<SearchedKey | undefined> {
  const definition = await askBeside<Definition>(session, definitionSql(violation))
  if (definition === undefined) return undefined
  const [schema, table, condition, columns] = definition
  const known = session.destinations.catalog.tables.get(table)?.find(({ stored }) => stored.schema === schema)
  if (known === undefined) return undefined
  const { kind, tenant } = known
  const values =
    columns.length === 1 && violation.values !== undefined ? [violation.values] : violation.values?.split(', ')
  // The detail quotes nothing, so a value with a comma, or the word for NULL, cannot be read for sure.
  const isReadable = values?.length === columns.length && !values.includes('null')
  const tests = columns.map(([name, operator], at) => `(${name}) ${operator} ${quoteText(values?.[at] ?? '')}`)
  const sql = `select to_jsonb(array(select ${tenant === undefined ? 'null' : quoteName(tenant)}::text
    from ${quoteName(schema)}.${quoteName(table)} where ${[...tests, condition ?? 'true'].join(' and ')} limit 1))`
  const isWithinTenant = tenant !== undefined && columns.some(([name]) => name === tenant || name === quoteName(tenant))
  return { table, kind, isWithinTenant, sql: isReadable ? sql : undefined }
}

/** Looks at the committed rows. Returns undefined if that is not possible. */
export async function lookAt(
  session: RoutedSession,
  { kind }: Violation,
  { sql }: SearchedKey,
): Promise<Finding | undefined> {
  const tenants = sql === undefined ? undefined : await askBeside<(string | null)[]>(session, sql)
  if (tenants === undefined) return undefined
  return kind === 'parent'
    ? { isViolated: tenants.length === 0, tenant: undefined }
    : { isViolated: tenants.length > 0, tenant: tenants[0] }
}

/** Returns the JSON result of a query, or undefined if it has none or fails. */
async function askBeside<T>(
  { destinations, server, upstream, ended }: RoutedSession,
  sql: string,
): Promise<T | undefined> {
  const question = [statement(COPY_LEASE.lookUpSql, [lookUpList([sql])])]
  const ask = (signal: AbortSignal) => destinations.probes.ask(server.address, upstream.options.login, question, signal)
  const json = tenantIn((await withTimeLimit(systemClock, QUERY_MS, ask, ended.signal).catch(() => []))[0])
  return json === undefined ? undefined : (JSON.parse(json) as T)
}
