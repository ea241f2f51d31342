import type { CreateStmt, DropStmt, IndexStmt, RenameStmt } from 'libpg-query'
import { formatTable } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { isSame } from '../../../setup/catalog.ts'
import { Refusal } from '../../definitions/problem.ts'
import { isCopied, isSharded, objectKey } from '../../definitions/schema.ts'
import type { Schema, Table } from '../../definitions/schema.ts'
import { all, as, ident, nameOf, qualified, strings, tableIdent } from '../../definitions/statement.ts'
import { readIndex, readTable } from '../../definitions/table-parts.ts'
import { dropPart, dropTable, renameColumn, renamePart, renameTable } from '../table-edits.ts'
import { BY_HAND, checkConstraint, keepTenantColumn, losesData } from './alter-table.ts'
import { CHANGES, NO_EFFECT, REMOVES } from './assessment.ts'
import type { Context, StatementAssessment } from './assessment.ts'
import { checkSequenceOptions } from './sequences.ts'

// The rules of `meridian schema plan` for creating, renaming and dropping tables and indexes. Regions apply a migration one
// after another while logical replication runs, so renaming a replicated ("copied") table in one region would stop its
// subscriptions.
//
// Each rule updates the in-memory schema, and throws a `Refusal` or says how the statement runs. With `undo`, it can run
// before the gate, the commit that makes the new schema version active. `contract` is a reason to run after the gate, and
// `freeze` asks for a pause of all writes, in which all regions change together. `running` gives a table as it was before the
// migration.

const isTaken = (schema: Schema, name: QualifiedName): boolean =>
  schema.objects.has(objectKey('relation', name)) || (schema.find(name) ?? schema.rootOf(name)) !== undefined
const exists = (what: string): Refusal =>
  new Refusal('exists', `${what} exists already. If this file was applied by other means, run \`schema baseline\`.`)
const namesIn = ({ objects = [] }: DropStmt): QualifiedName[] =>
  objects.map((each) => qualified(strings(as(each, 'List')?.items)))

export function createTable(context: Context, create: CreateStmt): StatementAssessment {
  const { schema, statement } = context
  const name = nameOf(create.relation)
  if (isTaken(schema, name)) {
    if (create.if_not_exists === true) return NO_EFFECT
    throw exists(formatTable(name))
  }
  if (create.relation?.relpersistence !== 'p')
    throw new Refusal('unlogged', 'Temporary and unlogged tables are not supported. Create a plain table.')
  if (create.partbound !== undefined) return createPartition(context, create)
  if (create.inhRelations ?? create.ofTypename ?? all(create.tableElts, 'TableLikeClause')[0])
    throw new Refusal(
      'unsupported',
      'Write out the columns instead of LIKE, INHERITS or OF. `schema show` prints them.',
    )
  const table = readTable(schema, statement, create)
  checkSequenceOptions(create.tableElts)
  schema.put({ ...table, ...(context.kind ?? { tenantColumn: usualTenantColumn(schema, table) }) })
  return { undo: [`DROP TABLE ${tableIdent(table)}`] }
}

/**
 * Guesses the column by which a new table is sharded: the tenant column that most sharded tables have. A rarer one, such as
 * `id` in the table of tenants, would be a wrong guess.
 */
function usualTenantColumn(schema: Schema, table: Table): string {
  const groups = [...Map.groupBy(schema.tables().filter(isSharded), ({ tenantColumn }) => tenantColumn)]
  const most = Math.max(...groups.map(([, tables]) => tables.length))
  const usual = groups.flatMap(([column, tables]) => (tables.length === most ? [column] : []))
  const [found, ...others] = usual.filter((column) => table.columns.some(({ name }) => name === column))
  if (found !== undefined && others.length === 0 && (found !== 'id' || usual.length === 1)) return found
  const message = `Is ${formatTable(table)} sharded or shared? Give it the column ${usual.join(' or ') || 'of the tenant'}, or write \`-- meridian: tenant=COLUMN\`, \`-- meridian: global\` or \`-- meridian: shared\` before it.`
  throw new Refusal('sharded-or-shared', message)
}

function createPartition({ schema, statement, running }: Context, create: CreateStmt): StatementAssessment {
  const [name, parent] = [nameOf(create.relation), nameOf(as(create.inhRelations?.[0], 'RangeVar'))]
  const root = schema.rootOf(parent) ?? schema.table(parent)
  if (root.partitionBy === '') throw new Refusal('partition', `${formatTable(root)} is not partitioned.`)
  if (isCopied(root) && root.replicaIdentity === 'index')
    throw new Refusal('replica-identity', `Give ${formatTable(root)} REPLICA IDENTITY DEFAULT or FULL first.`)
  schema.put({ ...root, partitions: [...root.partitions, name] })
  // A partition does not inherit its parent's replica identity.
  const full = root.replicaIdentity === 'full' ? [`ALTER TABLE ${tableIdent(name)} REPLICA IDENTITY FULL`] : []
  const assessment: StatementAssessment = {
    sql: [statement.text, ...full],
    lock: 'ACCESS EXCLUSIVE',
    names: [name.name],
  }
  // Without a freeze, a subscriber that lacks the partition would put its rows into a default partition, and could then never
  // create it.
  return running(root) === undefined
    ? { ...assessment, undo: [`DROP TABLE ${tableIdent(name)}`] }
    : { ...assessment, contract: 'it takes rows at once, so it could not be taken back', freeze: isCopied(root) }
}

export function dropTables({ schema }: Context, drop: DropStmt): StatementAssessment {
  const names = namesIn(drop).filter((name) => drop.missing_ok !== true || isTaken(schema, name))
  if (names.length === 0) return NO_EFFECT
  let freeze = false
  for (const name of names) {
    // The relation is not one that Meridian manages, such as a detached partition.
    if (schema.objects.delete(objectKey('relation', name))) continue
    const root = schema.rootOf(name)
    const table = root ?? schema.table(name)
    freeze ||= isCopied(table)
    if (root === undefined) dropTable(schema, table)
    else schema.put({ ...root, partitions: root.partitions.filter((each) => !isSame(each, name)) })
  }
  const warnings = names.map((name) => losesData(formatTable(name)))
  return { contract: REMOVES, freeze, lock: 'ACCESS EXCLUSIVE', warnings, names: names.map(({ name }) => name) }
}

export function createIndex({ schema, statement, running }: Context, create: IndexStmt): StatementAssessment {
  const table = schema.table(nameOf(create.relation))
  const index = readIndex(schema, statement, table, create)
  const name = { schema: table.schema, name: index.name }
  if (schema.withIndex(name) !== undefined) {
    if (create.if_not_exists === true) return NO_EFFECT
    throw exists(`The index ${index.name}`)
  }
  if (table.partitionBy !== '' && (create.concurrent === true || create.relation?.inh !== true))
    throw new Refusal('unsupported', 'For a partitioned table, write CREATE INDEX without CONCURRENTLY and ONLY.')
  schema.put({ ...table, indexes: [...table.indexes, index] })
  const sql = (how: string): string =>
    `CREATE ${index.unique ? 'UNIQUE ' : ''}INDEX ${how}${ident(index.name)} ${statement.slice(statement.find(0, 'on'))}`
  const assessment: StatementAssessment = {
    sql: [sql('')],
    undo: [`DROP INDEX ${tableIdent(name)}`],
    lock: 'SHARE',
    work: 'scan',
    tightens: index.unique,
  }
  if (running(table) === undefined || table.partitionBy !== '') return assessment
  const concurrent = {
    sql: sql('CONCURRENTLY '),
    undo: `DROP INDEX CONCURRENTLY IF EXISTS ${tableIdent(name)}`,
    index: { ...name, action: 'create' as const },
    isRequired: create.concurrent === true,
  }
  return { ...assessment, concurrent }
}

export function dropIndexes({ schema, statement }: Context, drop: DropStmt): StatementAssessment {
  const names = namesIn(drop).filter((name) => drop.missing_ok !== true || schema.withIndex(name) !== undefined)
  for (const name of names) {
    const table = schema.withIndex(name)
    if (table === undefined) throw new Refusal('no-index', `No table of the keyspace has the index ${name.name}.`)
    dropPart(schema, table, name.name, drop.behavior === 'DROP_CASCADE')
  }
  const [first] = names
  if (first === undefined) return NO_EFFECT
  const assessment: StatementAssessment = { contract: REMOVES, lock: 'ACCESS EXCLUSIVE' }
  if (drop.concurrent !== true) return assessment
  return { ...assessment, concurrent: { sql: statement.text, index: { ...first, action: 'drop' }, isRequired: true } }
}

/** The rule for renaming a table, column, constraint or index. Returns undefined for any other object. */
export function rename({ schema }: Context, body: RenameStmt): StatementAssessment | undefined {
  const { renameType, subname = '', newname = '' } = body
  const name = nameOf(body.relation)
  const isOfTable = ['OBJECT_TABLE', 'OBJECT_COLUMN', 'OBJECT_TABCONSTRAINT'].includes(renameType ?? '')
  if (renameType === 'OBJECT_INDEX') {
    const table = schema.withIndex(name)
    if (table === undefined && body.missing_ok === true) return NO_EFFECT
    if (table === undefined) throw new Refusal('no-index', `No table of the keyspace has the index ${name.name}.`)
    if (schema.withIndex({ ...name, name: newname }) !== undefined) throw exists(`The index ${newname}`)
    renamePart(schema, table, name.name, newname)
    return { contract: CHANGES, lock: 'SHARE UPDATE EXCLUSIVE' }
  }
  if (!isOfTable || body.relationType === 'OBJECT_VIEW') return undefined
  if (body.missing_ok === true && !isTaken(schema, name)) return NO_EFFECT
  if (schema.objects.has(objectKey('relation', name)))
    throw new Refusal('unsupported', `${formatTable(name)} is no table of the keyspace. ${BY_HAND}`)
  const table = schema.table(name)
  const assessment: StatementAssessment = { contract: CHANGES, lock: 'ACCESS EXCLUSIVE' }
  if (renameType === 'OBJECT_TABCONSTRAINT') {
    // From PostgreSQL 18 on, NOT NULL is a constraint with a name.
    if (!subname.endsWith('_not_null')) checkConstraint(table, subname)
    renamePart(schema, table, subname, newname)
    return assessment
  }
  if (renameType === 'OBJECT_COLUMN') {
    keepTenantColumn(table, subname)
    if (table.columns.some((each) => each.name === newname)) throw exists(`${formatTable(table)}.${newname}`)
    renameColumn(schema, table, subname, newname)
  } else if (isTaken(schema, { ...name, name: newname })) throw exists(newname)
  else renameTable(schema, table, newname)
  const message =
    'No application works both before and after it, unless it knows both names. Consider adding the new one, and dropping the old one later.'
  return { ...assessment, freeze: isCopied(table), warnings: [{ code: 'rename', message }] }
}
