import type { KeyType } from '../../../db/keys.ts'
import { formatTable } from '../../../db/quoting.ts'
import type { Problem } from '../../definitions/problem.ts'
import { identityOf, isSharded } from '../../definitions/schema.ts'
import type { Schema, Table } from '../../definitions/schema.ts'
import { ident, tableIdent } from '../../definitions/statement.ts'
import { keyTypeOf } from '../../definitions/type-names.ts'

// Lets `meridian schema plan` check that a table can still be distributed after a migration. A sharded table is published
// with a row filter on its tenant column, so PostgreSQL would reject every update if the replica identity lacked that column.
// A region may hold only some tenants, so unique and foreign keys should stay within one tenant. A global table is replicated
// whole.

type Finding = Pick<Problem, 'severity' | 'code' | 'message'>

const refused = (code: string, message: string): Finding => ({ severity: 'refused', code, message })
const warning = (code: string, message: string): Finding => ({ severity: 'warning', code, message })

export const keyTypeOfTable = ({ columns, tenantColumn }: Table): KeyType | undefined =>
  keyTypeOf(columns.find(({ name }) => name === tenantColumn)?.type ?? '')

/**
 * Returns the findings of `meridian postgres check` that follow from a table's definition alone.
 *
 * @param keyType the type of the tenant column in the existing sharded tables, if there are any
 */
export function replicationFindings(schema: Schema, table: Table, keyType: KeyType | undefined): Finding[] {
  const keys = foreignKeyFindings(schema, table)
  if (!isSharded(table)) return table.isGlobal ? [...identityFindings(table), ...keys] : keys
  const [name, { tenantColumn }] = [formatTable(table), table]
  const tenant = table.columns.find((column) => column.name === tenantColumn)
  if (tenant === undefined) return [refused('tenant-column', `${name} has no column ${tenantColumn}.`)]
  const type = keyTypeOfTable(table)
  if (type === undefined || type !== (keyType ?? type) || /\(.*\)/s.test(tenant.generated))
    return [
      refused('tenant-column', `${name}.${tenantColumn} must be a plain column of the type ${keyType ?? 'bigint'}.`),
    ]
  if (!tenant.notNull) return [refused('tenant-column', `${name}.${tenantColumn} must be NOT NULL.`)]
  const unique = [
    ...table.constraints.filter(({ kind }) => kind !== 'check' && kind !== 'foreign'),
    ...table.indexes.filter((index) => index.unique),
  ]
  // A key with one of these columns is unique across regions: a tenant has one writer, and sequences differ by region.
  const distinct = table.columns.filter(
    (each) => each === tenant || each.default.startsWith('nextval(') || each.generated.endsWith('IDENTITY'),
  )
  const generatedUuids = table.columns.filter((each) => each.type === 'uuid' && each.default.includes('('))
  const uniquenessWarnings = unique
    .filter(({ columns }) => !distinct.some((each) => columns.includes(each.name)))
    .filter(
      (key) =>
        !('kind' in key && key.kind === 'primary' && generatedUuids.some(({ name: id }) => key.columns.includes(id))),
    )
    .map((key) =>
      warning(
        'unique-across-tenants',
        `${key.name} lacks ${tenantColumn}, so it holds only within a region, unless \`meridian postgres claims\` protects it. If two regions write the same value, standbys stop following these tenants.`,
      ),
    )
  return [...identityFindings(table), ...keys, ...uniquenessWarnings]
}

function identityFindings(table: Table): Finding[] {
  const [name, identity] = [formatTable(table), identityOf(table)]
  const computed = table.columns.find((each) => identity.includes(each.name) && each.generated.includes('('))
  if (computed !== undefined) {
    const message = `The generated column ${computed.name} is in the replica identity of ${name}, so updates would fail. Use a primary key of plain columns.`
    return [refused('replica-identity', message)]
  }
  if (table.isGlobal) {
    const message = `${name} has no replica identity, so updates would fail. Give it a primary key.`
    return identity.length > 0 ? [] : [refused('replica-identity', message)]
  }
  if (identity.includes(table.tenantColumn)) return []
  const key = [table.tenantColumn, ...(identity.length > 0 ? identity : ['id'])].map(ident).join(', ')
  const message =
    `${table.tenantColumn} is not in the replica identity of ${name}, so updates would fail for all tenants. Write PRIMARY KEY (${key}). ` +
    `Or add a unique index of these columns, and ALTER TABLE ${tableIdent(table)} REPLICA IDENTITY USING INDEX.`
  return [refused('replica-identity', message)]
}

function foreignKeyFindings(schema: Schema, table: Table): Finding[] {
  return table.constraints.flatMap(({ name, columns, references }) => {
    if (references === undefined) return []
    const [target, to] = [schema.find(references) ?? schema.rootOf(references), formatTable(references)]
    if (target === undefined)
      return [refused('foreign-key', `${name} points to ${to}, which is no table of the keyspace.`)]
    const keys = [
      ...target.constraints.filter(({ kind }) => kind === 'primary' || kind === 'unique'),
      ...target.indexes.filter(({ unique }) => unique),
    ]
    const matchesReference = (key: (typeof keys)[number]): boolean =>
      key.columns.length === columns.length && key.columns.toSorted().join() === references.columns.toSorted().join()
    if (schema.find(references) !== undefined && !keys.some(matchesReference))
      return [refused('foreign-key', `${name} needs a primary key or a unique index of ${to} with just its columns.`)]
    if (!isSharded(target)) return []
    if (!isSharded(table))
      return [refused('foreign-key', `${name} points to ${to}, whose rows move away. Shard ${formatTable(table)} too.`)]
    if (references.columns[columns.indexOf(table.tenantColumn)] === target.tenantColumn) return []
    return [
      warning('foreign-key', `${name} lacks ${table.tenantColumn}. The application must keep it within a tenant.`),
    ]
  })
}
