import type { DropStmt, Node, RangeVar } from 'libpg-query'
import type { QualifiedName } from '../../../db/quoting.ts'
import { Refusal } from '../../definitions/problem.ts'
import { isCopied, objectKey } from '../../definitions/schema.ts'
import type { ObjectKind } from '../../definitions/schema.ts'
import { all, as, ident, nameOf, qualified, strings, tableIdent } from '../../definitions/statement.ts'
import type { Body, Kind } from '../../definitions/statement.ts'
import { alterTable, BY_HAND, keepFence } from './alter-table.ts'
import { CHANGES, NO_EFFECT, REMOVES } from './assessment.ts'
import type { Context, StatementAssessment } from './assessment.ts'
import { checkColumns } from './columns.ts'
import { changeRows } from './data.ts'
import { checkSequenceOptions, sameValues } from './sequences.ts'
import { createIndex, createTable, dropIndexes, dropTables, rename } from './tables.ts'
import { warningsOf, unknownName } from './warnings.ts'

// Dispatches each statement of a migration to its rule for `meridian schema plan`, and has the rules for objects other than
// tables. Every region runs the migration by itself, so only statements with a predictable effect pass. A DO block, for
// example, is refused: it could change a table in a way that stops logical replication.
//
// A rule updates the in-memory schema, and throws a `Refusal` or says how the statement runs. With `undo`, it can run before
// the gate, the commit that replaces the running schema version with the new one. With `contract` (a reason), or without
// `undo`, it waits for the gate. `freeze` asks for a pause of all writes, and later statements that mention one of `names`
// stay behind it. The fence is Meridian's own triggers, which no migration may touch.

const DROPPED: Partial<Record<string, ObjectKind>> = {
  OBJECT_VIEW: 'relation',
  OBJECT_MATVIEW: 'relation',
  OBJECT_SEQUENCE: 'relation',
  OBJECT_TYPE: 'type',
  OBJECT_DOMAIN: 'type',
  OBJECT_FUNCTION: 'function',
  OBJECT_PROCEDURE: 'function',
  OBJECT_ROUTINE: 'function',
  OBJECT_SCHEMA: 'schema',
  OBJECT_EXTENSION: 'extension',
}

const refusing = (code: string, message: string) => (): never => {
  throw new Refusal(code, message)
}
const opaque = refusing('opaque', 'The planner cannot predict what this statement does. Write its statements out.')
const plain = (name: string): QualifiedName => ({ schema: 'public', name })
const wordsIn = (tree: unknown): string[] => [
  ...all(tree, 'String').flatMap(({ sval }) => sval ?? []),
  ...all(tree, 'RangeVar').flatMap(({ relname }) => relname ?? []),
]

const RULES: { readonly [K in Kind]?: (context: Context, body: Body<K>) => StatementAssessment } = {
  CreateStmt: createTable,
  AlterTableStmt: alterTable,
  IndexStmt: createIndex,
  DropStmt: drop,
  InsertStmt: changeRows,
  UpdateStmt: changeRows,
  DeleteStmt: changeRows,
  MergeStmt: changeRows,
  TruncateStmt: changeRows,
  RenameStmt(context, body) {
    const { schema } = context
    const { renameType = '', relation, object, newname = '', subname = '' } = body
    const assessment = rename(context, body)
    if (assessment !== undefined) return assessment
    if (renameType === 'OBJECT_TRIGGER') keepFence(subname)
    const kind = DROPPED[renameType]
    if (kind === 'schema' || (kind === undefined && relation === undefined)) return unsupported()
    const old =
      relation === undefined ? qualified(wordsIn(as(object, 'ObjectWithArgs')?.objname ?? object)) : nameOf(relation)
    if (kind !== undefined) {
      if (kind !== 'function') schema.objects.delete(objectKey(kind, old))
      schema.objects.add(objectKey(kind, { ...old, name: newname }))
    }
    const freeze = kind === 'type' && renameTypeOfColumns(context, old, newname)
    return { contract: CHANGES, freeze, names: [old.name, newname] }
  },
  CreateEnumStmt: (context, body) => creates(context, 'type', 'TYPE', qualified(strings(body.typeName))),
  CreateRangeStmt: (context, body) => creates(context, 'type', 'TYPE', qualified(strings(body.typeName))),
  CompositeTypeStmt: (context, body) => creates(context, 'type', 'TYPE', nameOf(body.typevar)),
  CreateDomainStmt(context, body) {
    if (all(body.constraints, 'Constraint').some(({ contype }) => contype === 'CONSTR_DEFAULT'))
      throw new Refusal('varying-default', 'A default in a domain cannot be checked. Give it to the columns.')
    return creates(context, 'type', 'DOMAIN', qualified(strings(body.domainname)))
  },
  CreateSeqStmt(context, { sequence, options, if_not_exists: mayExist }) {
    if (sequence?.relpersistence !== 'p') throw sameValues('Leave out UNLOGGED and TEMPORARY.')
    checkSequenceOptions(options)
    return creates(context, 'relation', 'SEQUENCE', nameOf(sequence), mayExist)
  },
  ViewStmt: (context, body) => creates(context, 'relation', 'VIEW', nameOf(body.view)),
  CreateFunctionStmt: (context, body) => creates(context, 'function', 'ROUTINE', qualified(strings(body.funcname))),
  CreateExtensionStmt: (context, body) =>
    creates(context, 'extension', 'EXTENSION', plain(body.extname ?? ''), body.if_not_exists),
  CreateSchemaStmt(context, body) {
    if (body.schemaElts !== undefined || body.schemaname === undefined)
      throw new Refusal('unsupported', 'Write CREATE SCHEMA with a name, and its objects in statements of their own.')
    return creates(context, 'schema', 'SCHEMA', plain(body.schemaname), body.if_not_exists)
  },
  CreateTableAsStmt: refusing(
    'table-from-query',
    'Each region would get other rows. Write CREATE TABLE with its columns, or a plain view.',
  ),
  AlterEnumStmt({ statement }, { typeName, oldVal, newVal = '', skipIfNewValExists }) {
    const names = [...strings(typeName).slice(-1), newVal]
    if (oldVal !== undefined) return { contract: CHANGES, freeze: true, names }
    const message = 'PostgreSQL cannot remove a value. It stays after a rollback.'
    const sql = skipIfNewValExists ? statement.text : statement.inserted(statement.find(2, 'add') + 2, 'IF NOT EXISTS')
    return { sql: [sql], undo: [], isAlone: true, names, warnings: [{ code: 'stays', message }] }
  },
  AlterSeqStmt(_, { options, sequence }) {
    if (all(options, 'DefElem').some(({ defname = '' }) => ['restart', 'increment', 'cycle'].includes(defname)))
      throw sameValues('Each has its own offset and step: leave them.')
    return { names: [nameOf(sequence).name] }
  },
  CreateTrigStmt(context, { trigname = '', relation }) {
    keepFence(trigname)
    return { ...onTable(context, 'TRIGGER', trigname, relation), lock: 'SHARE ROW EXCLUSIVE' }
  },
  CreatePolicyStmt: (context, body) => onTable(context, 'POLICY', body.policy_name ?? '', body.table),
  AlterPolicyStmt: () => ({ contract: CHANGES, lock: 'ACCESS EXCLUSIVE' }),
  AlterFunctionStmt: (_, { func }) => ({ contract: CHANGES, names: strings(func?.objname).slice(-1) }),
  CreateStatsStmt: () => ({ lock: 'SHARE UPDATE EXCLUSIVE' }),
  ConstraintsSetStmt: () => NO_EFFECT,
  AlterDefaultPrivilegesStmt: () => ({}),
  CommentStmt(context, { objtype, object }) {
    const parts = wordsIn(object)
    const table = qualified(objtype === 'OBJECT_COLUMN' ? parts.slice(0, -1) : parts)
    const running = context.running(table)
    const isAdded = objtype === 'OBJECT_COLUMN' && running?.columns.every(({ name }) => name !== parts.at(-1))
    return context.schema.find(table) !== undefined && (running === undefined || isAdded) ? NO_EFFECT : {}
  },
  GrantStmt(context, { is_grant: isGrant, objects = [] }) {
    const isNew = (each: Node): boolean => {
      const name = nameOf(as(each, 'RangeVar'))
      return context.schema.find(name) !== undefined && context.running(name) === undefined
    }
    return objects.every(isNew) ? NO_EFFECT : isGrant === true ? {} : { contract: REMOVES }
  },
  VacuumStmt(_, body) {
    if (body.is_vacuumcmd === true) throw new Refusal('maintenance', 'VACUUM changes no schema. Run it yourself.')
    return { undo: [], lock: 'SHARE UPDATE EXCLUSIVE' }
  },
  ReindexStmt: refusing('maintenance', 'REINDEX changes no schema. Run it yourself.'),
  ClusterStmt: refusing('maintenance', 'CLUSTER changes no schema. Run it yourself.'),
  LockStmt: refusing('maintenance', 'Each step takes the locks that it needs, with a timeout. Leave this out.'),
  CopyStmt: refusing('sharded-data', 'Write INSERT for a shared table. Load sharded tables through the proxy.'),
  DoStmt: opaque,
  CallStmt: opaque,
  SelectStmt: opaque,
}

const unsupported = refusing('unsupported', `This kind of statement is not supported. ${BY_HAND}`)

export function judge(context: Context): StatementAssessment {
  const [[kind, body] = []] = Object.entries(context.statement.node ?? {})
  if (context.kind !== undefined && kind !== 'CreateStmt')
    throw new Refusal('directive', 'The comment that says sharded or shared must stand before a CREATE TABLE.')
  if (/"schemaname":"meridian"/.test(JSON.stringify(body)))
    throw new Refusal('fence', 'The schema meridian belongs to the agent.')
  const rule = RULES[kind as Kind] as ((context: Context, body: unknown) => StatementAssessment) | undefined
  const assessment = (rule ?? unsupported)(context, body)
  // PostgreSQL does not read the rest of a statement that it skips.
  if (assessment.undo === NO_EFFECT.undo && /"(if_not_exists|missing_ok)":true/.test(JSON.stringify(body)))
    return assessment
  checkColumns(context)
  return { ...assessment, warnings: [...(assessment.warnings ?? []), ...warningsOf(context)] }
}

/** The rule for creating an object. DROP undoes that only if the object is new, so replacing one waits for the gate. */
function creates(
  { schema, statement }: Context,
  kind: ObjectKind,
  word: string,
  name: QualifiedName,
  mayExist = false,
): StatementAssessment {
  const [key, names] = [objectKey(kind, name), [name.name]]
  if (!mayExist && (kind === 'relation' || kind === 'type') && schema.find(name) !== undefined)
    throw new Refusal('exists', `A table has the name ${tableIdent(name)} already.`)
  if (schema.objects.has(key)) {
    const message = `The plan knows ${tableIdent(name)} already. \`schema apply --check\` asks the databases.`
    const warnings = kind === 'function' || statement.word(2) === 'replace' ? [] : [{ code: 'exists', message }]
    return mayExist ? NO_EFFECT : { contract: CHANGES, names, warnings }
  }
  schema.objects.add(key)
  return { undo: [`DROP ${word} IF EXISTS ${tableIdent(name)}`], names }
}

/** The rule for creating a trigger or a policy. It waits for the gate, unless this migration creates the table. */
function onTable(
  { schema, running }: Context,
  word: string,
  name: string,
  relation: RangeVar | undefined,
): StatementAssessment {
  const target = nameOf(relation)
  const isView = schema.objects.has(objectKey('relation', target))
  const assessment: StatementAssessment = { lock: 'ACCESS EXCLUSIVE', tables: isView ? [] : [target], names: [name] }
  if (isView || running(schema.table(target)) !== undefined) return { ...assessment, contract: CHANGES }
  return { ...assessment, undo: [`DROP ${word} ${ident(name)} ON ${tableIdent(target)}`] }
}

/** Renames a type in all columns that use it, and returns whether a replicated table has such a column. */
function renameTypeOfColumns({ schema }: Context, old: QualifiedName, name: string): boolean {
  const [from, to] = [tableIdent(old), tableIdent({ ...old, name })]
  const types = new Map([
    [from, to],
    [`${from}[]`, `${to}[]`],
  ])
  const users = [...schema.tables()].filter(({ columns }) => columns.some(({ type }) => types.has(type)))
  for (const table of users) {
    schema.put({
      ...table,
      columns: table.columns.map((each) => ({ ...each, type: types.get(each.type) ?? each.type })),
    })
  }
  return users.some(isCopied)
}

function drop(context: Context, body: DropStmt): StatementAssessment {
  const { removeType = '', objects = [] } = body
  if (removeType === 'OBJECT_TABLE') return dropTables(context, body)
  if (removeType === 'OBJECT_INDEX') return dropIndexes(context, body)
  const paths = objects.map((each) => wordsIn(as(each, 'ObjectWithArgs')?.objname ?? each))
  const names = paths.flatMap((path) => path.slice(-1))
  if (removeType === 'OBJECT_TRIGGER') for (const name of names) keepFence(name)
  if (['OBJECT_TRIGGER', 'OBJECT_POLICY', 'OBJECT_STATISTIC_EXT'].includes(removeType))
    return { contract: REMOVES, lock: 'ACCESS EXCLUSIVE', names }
  const kind = DROPPED[removeType]
  if (kind === undefined) return unsupported()
  if (paths.some(([first]) => first === 'meridian'))
    throw new Refusal('fence', 'The schema meridian belongs to the agent.')
  if (body.behavior === 'DROP_CASCADE' && !removeType.endsWith('VIEW'))
    throw new Refusal('cascade', 'CASCADE may drop columns and tables unseen. Drop what depends on it by name first.')
  const known = paths.filter((path) => context.schema.objects.has(objectKey(kind, qualified(path))))
  if (known.length === 0 && body.missing_ok === true) return NO_EFFECT
  // A function's name stays known, because an overload may remain.
  if (kind !== 'function') for (const path of known) context.schema.objects.delete(objectKey(kind, qualified(path)))
  const unknown = body.missing_ok === true ? [] : paths.filter((path) => !known.includes(path))
  return { contract: REMOVES, names, warnings: unknown.map((path) => unknownName(kind, qualified(path))) }
}
