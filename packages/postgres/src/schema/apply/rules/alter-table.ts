import type { AlterTableCmd, AlterTableStmt, ColumnDef, Constraint } from 'libpg-query'
import { formatTable } from '../../../db/quoting.ts'
import { isSame } from '../../../setup/catalog.ts'
import { Refusal } from '../../definitions/problem.ts'
import { isCopied, objectKey } from '../../definitions/schema.ts'
import type { Table } from '../../definitions/schema.ts'
import { all, as, ident, nameOf, Statement, tableIdent } from '../../definitions/statement.ts'
import { clauseOf, columnOf, readColumn, withChanged, withConstraint } from '../../definitions/table-parts.ts'
import { isSerial, isTime, needsNoRewrite, typeText } from '../../definitions/type-names.ts'
import { columnKey } from '../added-columns.ts'
import { dropColumn, dropPart } from '../table-edits.ts'
import { CHANGES, NO_EFFECT, REMOVES } from './assessment.ts'
import type { Context, StatementAssessment, Warning } from './assessment.ts'
import { checkSequenceOptions, sameValues } from './sequences.ts'
import { varyingIn } from './varying.ts'

// The rules of `meridian schema plan` for ALTER TABLE. Regions apply a migration one after another while logical replication
// (the streams) runs between them, so careless DDL could stop a subscription or make rows differ. For example,
// `ADD COLUMN ... DEFAULT now()` would give the existing rows another time in each region, and is refused.
//
// Each rule updates the in-memory schema, and throws a `Refusal` or says how the command runs:
// - `undo`: it can run before the gate, the commit that replaces the running schema version with the new one.
// - `contract`: the reason why it must run after the gate. A command without `undo` normally waits for the gate too.
// - `freeze`: it needs a pause of all writes. `tightens`: the table then rejects rows that it accepted before.
//
// A copied table is a replicated one. The fence is Meridian's triggers, which refuse writes to another region's tenants.

interface Altering extends Context {
  readonly table: Table
  readonly command: AlterTableCmd
  /** The SQL prefix `ALTER TABLE name`, for undo statements and advice. */
  readonly alter: string
  /** The first token of the command. */
  readonly start: number
  /** The table existed before this migration, so it may have rows and be in use. */
  readonly isOld: boolean
}

const IDENTITIES = { d: 'default', f: 'full', n: 'nothing', i: 'index' } as const
const TIGHTENS: Warning = {
  code: 'tightens',
  message: 'It holds from the first wave on. Writes of the running version that break it fail.',
}

/**
 * Splits an ALTER TABLE into one statement for each subcommand, because they may run on different sides of the gate. As in
 * PostgreSQL, drops come first.
 */
export function commandsOf(statement: Statement): Statement[] {
  const alter = as(statement.node, 'AlterTableStmt')
  if (alter?.objtype !== 'OBJECT_TABLE' || (alter.cmds?.length ?? 0) < 2) return [statement]
  const start = statement.after(alter.relation)
  const parts: Statement[] = []
  for (let from = start; from < statement.length; from = statement.find(from, ',') + 1)
    parts.push(new Statement(`${statement.slice(0, start)} ${statement.slice(from, statement.find(from, ','))}`))
  const rank = (part: Statement): number => (part.word(start) === 'drop' ? 0 : 1)
  return parts.toSorted((a, b) => rank(a) - rank(b))
}

export function alterTable(context: Context, body: AlterTableStmt): StatementAssessment {
  const { schema, statement } = context
  const name = nameOf(body.relation)
  if (
    body.objtype === 'OBJECT_SEQUENCE' &&
    all(body, 'AlterTableCmd').some((each) => each.subtype === 'AT_SetUnLogged')
  )
    throw sameValues('An unlogged sequence begins again after a crash.')
  // Streams carry a composite value as text, which must have the fields that the standby's type has.
  if (body.objtype !== 'OBJECT_TABLE')
    return { contract: CHANGES, freeze: body.objtype === 'OBJECT_TYPE', names: [name.name] }
  if (body.missing_ok === true && !schema.find(name) && !schema.rootOf(name)) return NO_EFFECT
  const table = schema.table(name)
  const command = as(body.cmds?.[0], 'AlterTableCmd') ?? {}
  const [alter, start] = [`ALTER TABLE ${tableIdent(table)}`, statement.after(body.relation)]
  const isOld = context.running(table) !== undefined
  return { lock: 'ACCESS EXCLUSIVE', tables: [name], ...judge({ ...context, table, command, alter, start, isOld }) }
}

function judge(altering: Altering): StatementAssessment {
  const { schema, table, command, alter, isOld } = altering
  const { name = '', def, subtype = '' } = command
  const column = `${alter} ALTER COLUMN ${ident(name)}`
  const afterGate = (why: string): StatementAssessment => (isOld ? { contract: why } : NO_EFFECT)
  switch (subtype) {
    case 'AT_AddColumn':
      return addColumn(altering, as(def, 'ColumnDef') ?? {})
    case 'AT_AddConstraint':
      return addConstraint(altering, as(def, 'Constraint') ?? {})
    case 'AT_AlterColumnType':
      return changeType(altering, as(def, 'ColumnDef') ?? {})
    case 'AT_DropColumn':
      if (command.missing_ok === true && !table.columns.some((each) => each.name === name)) return NO_EFFECT
      keepTenantColumn(table, columnOf(table, name).name)
      dropColumn(schema, table, name)
      return { contract: REMOVES, freeze: isCopied(table), warnings: [losesData(`${formatTable(table)}.${name}`)] }
    case 'AT_DropConstraint':
      if (command.missing_ok === true && !table.constraints.some((each) => each.name === name)) return NO_EFFECT
      checkConstraint(table, name)
      dropPart(schema, table, name, command.behavior === 'DROP_CASCADE')
      return { contract: REMOVES }
    case 'AT_ValidateConstraint': {
      checkConstraint(table, name)
      const valid = table.constraints.map((each) =>
        each.name === name ? { ...each, definition: each.definition.replace(/\s+not\s+valid$/i, '') } : each,
      )
      schema.put({ ...table, constraints: valid })
      return { undo: [], lock: 'SHARE UPDATE EXCLUSIVE', work: 'scan', isAlone: true }
    }
    case 'AT_ColumnDefault':
      return changeDefault(altering, name, column)
    case 'AT_DropNotNull':
      keepTenantColumn(table, name)
      schema.put(withChanged(table, name, { notNull: false }))
      return afterGate('the running version may not expect NULL')
    case 'AT_SetNotNull':
      return setNotNull(altering, name, column)
    case 'AT_ReplicaIdentity': {
      const { identity_type: type = 'd', name: identityIndex = '' } = as(def, 'ReplicaIdentityStmt') ?? {}
      if (type === 'i') checkIndex(table, identityIndex)
      schema.put({ ...table, replicaIdentity: IDENTITIES[type as keyof typeof IDENTITIES], identityIndex })
      return afterGate(CHANGES)
    }
    case 'AT_DetachPartition': {
      const { name: partition, concurrent } = as(def, 'PartitionCmd') ?? {}
      if (concurrent === true) throw new Refusal('unsupported', 'Leave out CONCURRENTLY: writes are frozen meanwhile.')
      if (schema.rootOf(nameOf(partition)) !== table)
        throw new Refusal('no-table', `${formatTable(table)} has no partition ${formatTable(nameOf(partition))}.`)
      schema.put({ ...table, partitions: table.partitions.filter((each) => !isSame(each, nameOf(partition))) })
      schema.objects.add(objectKey('relation', nameOf(partition)))
      return { contract: REMOVES, freeze: isCopied(table), names: [nameOf(partition).name] }
    }
    case 'AT_AttachPartition':
      throw new Refusal('attach', 'Standbys would not get its rows. Write CREATE TABLE ... PARTITION OF instead.')
    case 'AT_AddIdentity':
    case 'AT_SetIdentity':
      throw sameValues('Declare an identity in CREATE TABLE.')
    case 'AT_DropIdentity':
    case 'AT_DropExpression':
      schema.put(withChanged(table, name, { generated: '' }))
      return { contract: CHANGES, freeze: isCopied(table) && subtype === 'AT_DropExpression' }
    case 'AT_SetUnLogged':
    case 'AT_ForceRowSecurity':
      if (!isCopied(table)) return afterGate(CHANGES)
      throw new Refusal('stops-replication', 'This stops logical replication. Leave it out.')
    case 'AT_SetStatistics':
    case 'AT_SetOptions':
    case 'AT_ResetOptions':
    case 'AT_SetRelOptions':
    case 'AT_ResetRelOptions':
    case 'AT_ClusterOn':
    case 'AT_DropCluster':
      if (subtype === 'AT_ClusterOn') checkIndex(table, name)
      return { lock: 'SHARE UPDATE EXCLUSIVE', ...(isOld ? {} : NO_EFFECT) }
    case 'AT_SetStorage':
    case 'AT_SetCompression':
    case 'AT_EnableRowSecurity':
    case 'AT_DisableRowSecurity':
    case 'AT_NoForceRowSecurity':
      return afterGate(CHANGES)
    case 'AT_EnableTrig':
    case 'AT_DisableTrig':
      keepFence(name)
      return { ...afterGate(CHANGES), lock: 'SHARE ROW EXCLUSIVE' }
    case 'AT_ChangeOwner':
      throw new Refusal('owner', 'The agent needs the rights of the owner. Leave this out, and GRANT what others need.')
    default:
      if (subtype.includes('Trig'))
        throw new Refusal(
          'fence',
          'This would change the fence, or run for copied rows. Enable or disable one trigger.',
        )
      throw new Refusal('unsupported', `This kind of ALTER TABLE is not supported. ${BY_HAND}`)
  }
}

export const BY_HAND = 'Run it in each database yourself, and then `schema baseline`.'

export const losesData = (what: string): Warning => ({
  code: 'loses-data',
  message: `The data of ${what} is deleted. Deploy an application that does not use it first.`,
})

export function checkConstraint(table: Table, name: string): void {
  if (!table.constraints.some((each) => each.name === name))
    throw new Refusal('no-constraint', `${formatTable(table)} has no constraint ${name}.`)
}

function checkIndex(table: Table, name: string): void {
  if (![...table.indexes, ...table.constraints].some((each) => each.name === name))
    throw new Refusal('no-index', `${formatTable(table)} has no index ${name}.`)
}

export function keepFence(trigger: string): void {
  if (/^_*meridian_/.test(trigger)) throw new Refusal('fence', `The trigger ${trigger} belongs to the fence.`)
}

export function keepTenantColumn(table: Table, column: string): void {
  if (column === table.tenantColumn)
    throw new Refusal(
      'tenant-column',
      `${column} is the tenant column of ${formatTable(table)}. The fence and the streams need it as it is.`,
    )
}

function addColumn(altering: Altering, definition: ColumnDef): StatementAssessment {
  const { schema, statement, table, command, alter, isOld } = altering
  if (table.columns.some(({ name }) => name === definition.colname)) {
    if (command.missing_ok === true) return NO_EFFECT
    throw new Refusal('exists', `${formatTable(table)} has a column ${definition.colname} already.`)
  }
  const { column, clauses } = readColumn(statement, table, definition)
  let next: Table = { ...table, columns: [...table.columns, column] }
  for (const clause of clauses) next = withConstraint(schema, statement, next, clause)
  const undo = [`${alter} DROP COLUMN ${ident(column.name)}`]
  const usesSequence = isSerial(definition.typeName) || column.generated.endsWith('AS IDENTITY')
  const initial = all(definition, 'Constraint').find(({ contype }) => contype === 'CONSTR_DEFAULT')?.raw_expr
  const varying = usesSequence ? 'A sequence' : varyingIn(initial, isTime(column.type))
  if (isOld && varying !== undefined) {
    const message = `${varying} may give the old rows other values in each region. Add the column with a constant default or none. Then write ALTER COLUMN ${ident(column.name)} SET DEFAULT for new rows.`
    throw new Refusal('varying-default', message)
  }
  if (isOld && columnOf(next, column.name).notNull && column.default === '' && column.generated === '') {
    const message = `Old rows and inserts of the running version have no value for ${column.name}. Give it a constant DEFAULT. Or allow NULL, fill it, and SET NOT NULL in a later version.`
    throw new Refusal('required-column', message)
  }
  checkSequenceOptions(definition)
  schema.put(next)
  schema.added.add(columnKey(table, column.name))
  if (isOld && isCopied(table) && table.replicaIdentity === 'full')
    return { contract: 'with REPLICA IDENTITY FULL, streams carry every column at once', freeze: true }
  if (/stored$/i.test(column.generated)) return { undo, work: 'rewrite', tightens: true }
  const scansTable = clauses.some(({ constraint }) => constraint.contype !== 'CONSTR_FOREIGN' || column.default !== '')
  if (!isOld || !scansTable) return { undo }
  const message = 'Its constraint reads the whole table while that is locked. Add the constraint by itself.'
  const tightens = clauses.some(({ constraint }) => constraint.contype !== 'CONSTR_FOREIGN')
  return { undo, tightens, work: 'scan', warnings: [{ code: 'blocking-constraint', message }] }
}

function changeDefault(altering: Altering, name: string, alterColumn: string): StatementAssessment {
  const { schema, statement, table, command, start, running } = altering
  const given = command.def === undefined ? '' : statement.slice(statement.find(start, 'default') + 1)
  const [old, next] = [columnOf(table, name).default, /^null$/i.test(given) ? '' : given]
  schema.put(withChanged(table, name, { default: next }))
  const isNew = running(table)?.columns.every((each) => each.name !== name)
  // `isNew` says whether this migration adds the column. It is undefined if the migration creates the whole table.
  if (isNew === undefined) return { undo: [`${alterColumn} DROP DEFAULT`] }
  if (!isCopied(table) || next === old) return { contract: CHANGES }
  const message = `The sequence must begin above the values of ${name} in all regions. A duplicate may stop a stream.`
  const warnings = !isNew && statement.mentions().has('nextval') ? [{ code: 'sequence', message }] : []
  // `schema.added` has the columns added since the last freeze. Only those can be missing in rows that are still in transit.
  if (!schema.added.has(columnKey(table, name))) return { contract: CHANGES, warnings }
  const contract = `rows on their way to a standby may lack ${name}, and need its first default`
  // `trails` moves this command out of its transaction block, so that the ADD COLUMN can still run before the gate.
  return { contract, freeze: true, trails: isNew && old !== '', warnings }
}

function addConstraint(
  { schema, statement, table, alter, isOld, running }: Altering,
  constraint: Constraint,
): StatementAssessment {
  const clause = clauseOf(statement, constraint)
  const next = withConstraint(schema, statement, table, clause)
  schema.put(next)
  const { name = '', kind, columns = [] } = next.constraints.at(-1) ?? {}
  const assessment: StatementAssessment = {
    sql: [constraint.conname ? statement.text : statement.inserted(clause.from, `CONSTRAINT ${ident(name)}`)],
    lock: kind === 'foreign' ? 'SHARE ROW EXCLUSIVE' : 'ACCESS EXCLUSIVE',
    names: kind === 'primary' ? [table.name] : [],
    // Apply workers do not check foreign keys, so a new one cannot reject a replicated row.
    tightens: kind === 'primary' || (kind !== 'foreign' && constraint.indexname === undefined),
  }
  const undo = [`${alter} DROP CONSTRAINT ${ident(name)}`]
  if (!isOld) return { ...assessment, undo }
  // DROP CONSTRAINT is no exact undo after USING INDEX, whose index it would drop, or of a primary key, which leaves NOT
  // NULL.
  const isUndoable = constraint.indexname === undefined && kind !== 'primary'
  const isUsed = running(table)?.columns.some((each) => columns.includes(each.name)) === true
  const warnings = isUsed && constraint.indexname === undefined ? [TIGHTENS] : []
  const safe = { ...assessment, ...(isUndoable ? { undo } : {}), warnings }
  if (constraint.skip_validation === true || constraint.indexname !== undefined) return safe
  const instead =
    kind === 'check' || kind === 'foreign'
      ? `Add NOT VALID, and then write ${alter} VALIDATE CONSTRAINT ${ident(name)}.`
      : kind === 'exclusion'
        ? 'Choose a quiet time.'
        : 'Write CREATE UNIQUE INDEX, and then ADD CONSTRAINT ... USING INDEX.'
  const blocking = { code: 'blocking-constraint', message: `Writes wait while it reads the whole table. ${instead}` }
  return { ...safe, work: 'scan', warnings: [...warnings, blocking] }
}

function setNotNull(
  { schema, table, running, isOld }: Altering,
  name: string,
  alterColumn: string,
): StatementAssessment {
  const column = columnOf(table, name)
  if (column.notNull) return NO_EFFECT
  const isAdded = running(table)?.columns.every((each) => each.name !== name) === true
  if (isAdded && isCopied(table) && column.default === '')
    throw new Refusal('required-column', `${name} is empty in all rows. Fill it, and SET NOT NULL in a later version.`)
  schema.put(withChanged(table, name, { notNull: true }))
  const undo = [`${alterColumn} DROP NOT NULL`]
  if (!isOld) return { undo }
  const bare = (text: string): string => text.replaceAll(/[\s()"]/g, '').toLowerCase()
  const proof = `CHECK (${ident(name)} IS NOT NULL)`
  if (table.constraints.some(({ definition }) => bare(definition) === bare(proof))) return { undo }
  const message = `Reads and writes wait while it reads the whole table. First add ${proof} NOT VALID, and validate that.`
  return { undo, tightens: true, work: 'scan', warnings: [TIGHTENS, { code: 'blocking-constraint', message }] }
}

function changeType({ schema, statement, table, command }: Altering, definition: ColumnDef): StatementAssessment {
  const { typeName, raw_default: using, collClause } = definition
  const column = columnOf(table, command.name)
  keepTenantColumn(table, column.name)
  const from = statement.at(typeName?.location)
  const [typeEnd, end] = [statement.find(from, 'collate', 'using'), statement.find(from, 'using')]
  const type = typeText(typeName, statement.slice(from, typeEnd))
  const varying = varyingIn(using, isTime(type))
  if (varying !== undefined)
    throw new Refusal(
      'varying-value',
      `${varying} may give other values in each region. Use only the row and constants.`,
    )
  const hasZone = (each: string): boolean => each.includes('with time zone')
  if (hasZone(type) !== hasZone(column.type) && !/time\s*zone/i.test(statement.slice(end))) {
    const message = `The result depends on each database's time zone. Add USING ${ident(column.name)} AT TIME ZONE 'UTC'.`
    throw new Refusal('varying-value', message)
  }
  schema.put(withChanged(table, column.name, { type, collation: collClause ? statement.slice(typeEnd, end) : '' }))
  const assessment = { contract: CHANGES, freeze: isCopied(table) }
  if (using === undefined && needsNoRewrite(column.type, type)) return assessment
  const message = `It rewrites ${formatTable(table)}, and writes wait for that. For a large table, add a column, fill it, and drop the old one.`
  return { ...assessment, work: 'rewrite', warnings: [{ code: 'rewrite', message }] }
}
