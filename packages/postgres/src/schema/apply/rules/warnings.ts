import type { Node, TypeName } from 'libpg-query'
import { formatTable } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { objectKey } from '../../definitions/schema.ts'
import type { ObjectKind } from '../../definitions/schema.ts'
import { all, as, nameOf, qualified, strings } from '../../definitions/statement.ts'
import { isBuiltIn } from '../../definitions/type-names.ts'
import type { Context, Warning } from './assessment.ts'
import { subjectOf } from './columns.ts'

// Warnings of `meridian schema plan`, which checks a migration against an in-memory schema and asks no database: names that
// the planner does not know, and time literals that may not mean what their author intended.

const WITHOUT_ZONE = /^\s*\d{4}-\d\d?-\d\d?([ T][\d:.]+)?\s*$/
const YEAR_LAST = /^\s*\d\d?[./-]\d\d?[./-]\d{4}\b/
const OWN_TRIGGERS = /^(suppress_redundant_updates_trigger|tsvector_update_trigger(_column)?)$/

/** An unknown name is only a warning, because users may create types, functions and views by hand without Meridian noticing. */
export const unknownName = (kind: ObjectKind, name: QualifiedName): Warning => ({
  code: 'unknown-name',
  message: `The plan knows no ${kind} ${formatTable(name)}. \`schema apply --check\` asks the databases.`,
})

/** Returns the warnings about a statement. Call it after the statement's rule has updated the schema. */
export const warningsOf = (context: Context): Warning[] => [...unknownNames(context), ...timeWarnings(context)]

function unknownNames({ schema, statement: { node } }: Context): Warning[] {
  const isKnown = ([kind, name]: [ObjectKind, QualifiedName]): boolean =>
    /^(pg_|information_schema\.)/.test(formatTable(name)) ||
    schema.objects.has(objectKey(kind, name)) ||
    (schema.find(name) ?? schema.rootOf(name)) !== undefined ||
    // An extension often has a type or a function of its own name.
    schema.objects.has(objectKey('extension', { schema: 'public', name: name.name }))
  const unknown = [...namesIn(node)].find((each) => !isKnown(each))
  return unknown === undefined ? [] : [unknownName(...unknown)]
}

function* namesIn(node: Node | undefined): Generator<[ObjectKind, QualifiedName]> {
  const types: TypeName[] = [...all(node, 'ColumnDef'), ...all(node, 'TypeCast')].flatMap((each) => each.typeName ?? [])
  for (const type of types) if (!isBuiltIn(type)) yield ['type', qualified(strings(type.names))]
  for (const { typeName } of all(node, 'AlterEnumStmt')) yield ['type', qualified(strings(typeName))]
  for (const { funcname } of all(node, 'CreateTrigStmt'))
    if (!OWN_TRIGGERS.test(strings(funcname).join())) yield ['function', qualified(strings(funcname))]
  const { schema: place } = nameOf(as(node, 'CreateStmt')?.relation ?? as(node, 'ViewStmt')?.view)
  if (place !== 'public') yield ['schema', { schema: 'public', name: place }]
  for (const { objtype, object } of all(node, 'CommentStmt')) {
    const path = strings(as(object, 'List')?.items)
    if (objtype === 'OBJECT_TABLE') yield ['relation', qualified(path)]
    if (objtype === 'OBJECT_COLUMN') yield ['relation', qualified(path.slice(0, -1))]
  }
  // The plan has no list of the sequences that belong to columns.
  if (as(node, 'GrantStmt')?.objtype === 'OBJECT_SEQUENCE') return
  const own = new Set(all(node, 'CommonTableExpr').map(({ ctename }) => ctename))
  for (const each of all(node, 'RangeVar')) if (!own.has(each.relname)) yield ['relation', nameOf(each)]
}

/** Warns of ambiguous time literals. Migrations run in UTC with the month first, which the author's own session may not do. */
function timeWarnings({ schema, statement }: Context): Warning[] {
  const { node } = statement
  const name = nameOf(subjectOf(node))
  const [root, mentions] = [schema.rootOf(name), statement.mentions()]
  const types = ((root ?? schema.find(name))?.columns ?? [])
    .filter((each) => root?.partitionBy.includes(each.name) ?? (mentions.has(each.name) || as(node, 'InsertStmt')))
    .map(({ type }) => type)
  const texts = all(node, 'A_Const').flatMap(({ sval }) => sval?.sval ?? [])
  const found = (type: RegExp, form: RegExp, advice: string): Warning[] => {
    const text = types.some((each) => type.test(each)) ? texts.find((each) => form.test(each)) : undefined
    return text === undefined ? [] : [{ code: 'time-constant', message: `'${text}' is read ${advice}.` }]
  }
  return [
    ...found(/ with time zone/, WITHOUT_ZONE, 'as UTC in every database. Write its offset, such as +00'),
    ...found(/^(date|timestamp)/, YEAR_LAST, 'with the month first. Write it as YYYY-MM-DD'),
  ]
}
