import { formatTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { noting, Refusal } from '../definitions/problem.ts'
import type { Problem } from '../definitions/problem.ts'
import { identityOf, isCopied } from '../definitions/schema.ts'
import type { Change, Schema, Table } from '../definitions/schema.ts'
import { all, as, statementsIn } from '../definitions/statement.ts'
import type { Located, Statement } from '../definitions/statement.ts'
import type { Script } from './folder.ts'
import { commandsOf } from './rules/alter-table.ts'
import type { Context, StatementAssessment } from './rules/assessment.ts'
import { judge } from './rules/judge.ts'
import { sqlOf } from './tool-syntax.ts'

// The first pass of planning a migration for `meridian schema apply`. It splits a file into statements, and has each judged:
// a rule either refuses the statement, or says how it can run safely in databases that are linked by logical replication.
// This file adds what lies between statements: BEGIN and COMMIT, SET, and directives in comments (`-- meridian: freeze`).
//
// The running version is the schema before the migration. A rule's `contract` is the reason why a statement must wait until
// the new version is active, and `freeze` means that it also needs a pause of all writes.

/** A statement, with its rule's assessment and the table definitions that it changes. */
export interface Judged {
  readonly statement: Statement
  readonly line: number
  readonly assessment: StatementAssessment
  readonly changes: readonly Change[]
  /** The line of the `BEGIN` of the statement's transaction block. Undefined outside a block. */
  readonly block: number | undefined
}

export interface ScriptOptions {
  /** The model of the schema. It is mutated as the statements will change the databases. */
  readonly schema: Schema
  /** The schema before the migration. */
  readonly before: Schema
  readonly placeholders: ReadonlyMap<string, string>
  readonly isUp: boolean
  /** The list to which refusals are appended. */
  readonly problems: Problem[]
}

/** Settings whose SET is skipped, because the agent (the process that runs the migration in a database) has its own values. */
const OWN_SETTINGS =
  /^(\w+_timeout|client_(encoding|min_messages)|standard_conforming_strings|default_table_access_method|default_tablespace)$/

/** Judges each statement of a file. A refused statement goes to `options.problems` instead of the result. */
export function judgeScript(script: Script, options: ScriptOptions): Judged[] {
  const { schema, before, problems } = options
  const { file } = script
  const found =
    noting(problems, file, null, () => statementsIn(sqlOf(script, options.placeholders, options.isUp))) ?? []
  const judged: Judged[] = []
  /** Maps a renamed table to its definition before the migration, and a newly created table to undefined. */
  const origins = new Map<string, Table | undefined>()
  const running = (table: QualifiedName): Table | undefined =>
    origins.has(formatTable(table)) ? origins.get(formatTable(table)) : before.find(table)
  /** The tables whose CREATE TABLE was refused. Later statements about them are skipped, to avoid follow-up errors. */
  const refusedTables = new Set<string>()
  let block: number | undefined

  const judgeOne = (statement: Statement, { line, directives }: Located): void => {
    const { kind, freeze } = readDirectives(directives)
    // Discard the recorded changes of an earlier statement that was refused.
    schema.takeChanges()
    const given = judge({ schema, statement, kind, running })
    const changes = schema.takeChanges()
    // A rename appears as one table removed and another added.
    const removedTable = changes.find(({ after }) => after === undefined)?.before
    for (const { before: old, after } of changes)
      if (old === undefined && after !== undefined)
        origins.set(formatTable(after), removedTable && running(removedTable))
    const changesReplicaIdentity = changes.some(
      ({ before: old, after }) =>
        old && after && isCopied(after) && running(after) && identityOf(old).join() !== identityOf(after).join(),
    )
    const why = freeze
      ? 'a comment asks for a freeze'
      : changesReplicaIdentity
        ? 'it changes the replica identity'
        : undefined
    const assessment = why === undefined ? given : { ...given, contract: given.contract ?? why, freeze: true }
    if (assessment.concurrent?.isRequired === true && (block !== undefined || assessment.freeze === true)) {
      const where =
        block === undefined ? 'a freeze. Leave it out' : `the transaction of line ${block}. Move it behind COMMIT`
      throw new Refusal('transaction', `CONCURRENTLY cannot run in ${where}.`)
    }
    judged.push({ statement, line, assessment, changes, block })
  }

  for (const located of found) {
    const { statement: whole, line } = located
    const control = as(whole.node, 'TransactionStmt')
    if (control !== undefined) {
      noting(problems, file, line, () => (block = nextBlock(control.kind, block, line)))
      continue
    }
    // Skip a SET that is ignored (true) or refused (undefined: `noting` has added the refusal to `problems`).
    if (noting(problems, file, line, () => isOwnSetting(whole)) !== false) continue
    if (refusedTables.size > 0 && !whole.mentions().isDisjointFrom(refusedTables)) continue
    const count = problems.length
    for (const statement of commandsOf(whole)) noting(problems, file, line, () => judgeOne(statement, located))
    const created = as(whole.node, 'CreateStmt')?.relation?.relname
    if (created !== undefined && problems.length > count) refusedTables.add(created)
  }
  if (block !== undefined)
    problems.push({ severity: 'refused', code: 'transaction', file, line: block, message: 'This BEGIN has no COMMIT.' })
  return judged
}

function nextBlock(kind: string | undefined, block: number | undefined, line: number): number | undefined {
  if (kind === 'TRANS_STMT_COMMIT') return undefined
  if (kind === 'TRANS_STMT_BEGIN' || kind === 'TRANS_STMT_START') return block ?? line
  throw new Refusal('transaction', 'Only BEGIN and COMMIT can stand in a migration. Leave this out.')
}

function isOwnSetting({ node }: Statement): boolean {
  const setting = as(node, 'VariableSetStmt')
  if (setting === undefined) return false
  const { name = '', kind, args } = setting
  const values = all(args, 'A_Const').map(({ sval }) => sval?.sval)
  const isPublic =
    name === 'search_path' && values.every((each) => ['public', 'pg_catalog', '$user'].includes(each ?? ''))
  if (OWN_SETTINGS.test(name) || isPublic || kind === 'VAR_RESET_ALL') return true
  const instead =
    name === 'search_path' ? 'Write the schema before each name.' : 'Write statements that do not need it.'
  throw new Refusal('setting', `Steps run one by one, so ${name} would not hold for the next. ${instead}`)
}

function readDirectives(directives: readonly string[]): { kind: Context['kind']; freeze: boolean } {
  const kinds = directives
    .filter((each) => each.toLowerCase() !== 'freeze')
    .map((each): Context['kind'] => {
      if (each.toLowerCase() === 'global') return { tenantColumn: '', isGlobal: true }
      const [whole, quoted, bare] = /^(?:shared|tenant\s*=\s*(?:"(.+)"|(\S+)))$/i.exec(each) ?? []
      if (whole !== undefined) return { tenantColumn: quoted?.replaceAll('""', '"') ?? bare ?? '' }
      throw new Refusal(
        'directive',
        `After \`-- meridian:\` write shared, global, tenant=COLUMN or freeze, not "${each}".`,
      )
    })
  if (kinds.length > 1) throw new Refusal('directive', 'Two comments say whether it is sharded or shared. Keep one.')
  return { kind: kinds[0], freeze: kinds.length < directives.length }
}
