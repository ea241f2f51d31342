import { formatTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { isRefused } from '../definitions/problem.ts'
import type { Problem } from '../definitions/problem.ts'
import { definitionOf, isCopied, isSharded, Schema } from '../definitions/schema.ts'
import type { Table } from '../definitions/schema.ts'
import { addedSinceFreeze } from './added-columns.ts'
import type { Migration } from './folder.ts'
import { judgeScript } from './judge-script.ts'
import type { Judged } from './judge-script.ts'
import type { PlannedStep, PlannedVersion, SqlStep } from './planned-version.ts'
import type { Lock } from './rules/assessment.ts'
import { keyTypeOfTable, replicationFindings } from './rules/replication.ts'
import { staged, withFreezes } from './stages.ts'
import type { Staged } from './stages.ts'

// Turns one migration file into the steps that `meridian schema apply` runs in each region's database.
//
// Logical replication carries no DDL, and regions change one after another. Running a file as written could therefore stop
// replication: a subscriber that has dropped a column cannot apply rows that still have it. So the plan has two stages around
// the gate, the commit that makes the new version active in place of the running version:
// - `expand`, before the gate, has what can be undone, such as ADD COLUMN. Each step carries its undo SQL, the way back.
// - `contract`, after the gate, has the rest. DROP COLUMN also needs a freeze: a pause of all writes until replication is
//   drained.

/** A statement as `schema plan` shows it to the user. */
export interface PlannedStatement {
  readonly line: number
  /** The SQL that will run, which may differ from the file's. */
  readonly sql: string
  readonly stage: 'expand' | 'contract'
  /** Why the statement runs after the gate. Null if it runs before. */
  readonly why: string | null
  readonly freeze: boolean
  /** The lock mode. Null if the statement locks no table that existed before the migration. */
  readonly lock: Lock | null
  readonly work: 'scan' | 'rewrite' | null
  readonly tables: readonly string[]
}

export interface Plan {
  readonly version: PlannedVersion
  /** The statements in execution order. */
  readonly statements: readonly PlannedStatement[]
  /** Where the undo SQL of the expand stage comes from. `none` if that stage is empty. */
  readonly wayBack: 'derived' | 'down-file' | 'none'
  readonly problems: readonly Problem[]
  /** The schema after the migration. */
  readonly schema: Schema
}

/** A statement with its stage and its final SQL. */
interface Run extends Staged {
  readonly isConcurrent: boolean
  readonly sql: readonly string[]
}

const bare = ({ schema, name }: QualifiedName): QualifiedName => ({ schema, name })

/** Plans one migration against the schema `before`, which is not mutated. */
export function planVersion(before: Schema, migration: Migration, placeholders: ReadonlyMap<string, string>): Plan {
  const { label, description, name: file, checksum } = migration
  const schema = before.copy()
  const problems: Problem[] = []
  const judged = judgeScript(migration.up, { schema, before, placeholders, isUp: true, problems })
  const down = isRefused(problems) ? undefined : downStep(migration, judged, before, schema, placeholders, problems)
  const inStages =
    down === undefined
      ? withFreezes(staged(judged))
      : judged.map((each) => ({ ...each, contract: undefined, isHeldBack: false }))
  const runs = inStages.map((each): Run => {
    const { concurrent, sql = [each.statement.text] } = each.assessment
    const mayLeaveTransaction = each.block === undefined && each.contract === undefined
    const isConcurrent = concurrent !== undefined && (concurrent.isRequired || mayLeaveTransaction)
    return { ...each, isConcurrent, sql: isConcurrent ? [concurrent.sql] : sql }
  })
  const expand = runs.filter(({ contract }) => contract === undefined)
  const contract = runs.filter((each) => each.contract !== undefined)
  // Each group becomes one step. Before the gate, that is one statement, one BEGIN block, or the whole file if its down file is
  // the undo. After the gate, neighbours share a transaction unless they must run alone.
  const groups = [
    ...grouped(expand, (a, b) => down !== undefined || (a.block !== undefined && a.block === b.block)),
    ...grouped(contract, (a, b) => [a, b].every((each) => !each.isConcurrent && each.assessment.isAlone !== true)),
  ]
  const steps = groups.map((group): PlannedStep => {
    const isExpand = group[0]?.contract === undefined
    const undo = !isExpand ? null : down === undefined ? undoOf(group) : [down]
    return { ...stepOf(group), stage: isExpand ? 'expand' : 'contract', source: `${file}:${group[0]?.line}`, undo }
  })
  // The agent, which applies the plan to a database, runs all steps from the first freeze to the last in one transaction.
  const frozen = groups.slice(
    steps.findIndex(({ freeze }) => freeze),
    steps.findLastIndex(({ freeze }) => freeze) + 1,
  )
  const inFreeze = new Set(steps.some(({ freeze }) => freeze) ? frozen.flat() : [])
  const statements = groups.flat().map((run) => described(run, before, inFreeze.has(run)))
  for (const [at, run] of groups.flat().entries())
    problems.push(...problemsOf(run, statements[at]).map((each) => ({ ...each, file, line: run.line })))
  if (!isRefused(problems)) problems.push(...tableProblems(runs, before, schema, file))
  if (judged.length === 0 && !isRefused(problems))
    problems.push({ severity: 'warning', code: 'empty', file, line: null, message: 'The file changes nothing.' })
  return {
    version: { label, description, files: [{ label, name: file, checksum }], steps },
    statements,
    wayBack: expand.length === 0 ? 'none' : down === undefined ? 'derived' : 'down-file',
    problems: problems.toSorted((a, b) => (a.line ?? 0) - (b.line ?? 0)),
    schema: new Schema(schema.tables(), schema.objects, addedSinceFreeze(steps, before.added)),
  }
}

function grouped(runs: readonly Run[], isTogether: (a: Run, b: Run) => boolean): Run[][] {
  const groups: Run[][] = []
  for (const run of runs) {
    const last = groups.at(-1)?.at(-1)
    if (last !== undefined && isTogether(last, run)) groups.at(-1)?.push(run)
    else groups.push([run])
  }
  return groups
}

function tablesOf(group: readonly Judged[]): QualifiedName[] {
  const tables = group.flatMap(({ assessment, changes }) => [
    ...(assessment.tables ?? []),
    ...changes.flatMap(({ before, after }) => after ?? before ?? []),
  ])
  return [...new Map(tables.map((table) => [formatTable(table), bare(table)])).values()]
}

/** The tables that a group of statements creates and drops, not counting those that it creates and drops again. */
function createdAndDropped(group: readonly Judged[]): Pick<SqlStep, 'creates' | 'drops'> {
  const creates = new Map<string, Table>()
  const drops: QualifiedName[] = []
  for (const { changes } of group) {
    const removed = changes.flatMap(({ before, after }) => (after === undefined && before ? [before] : []))
    const appeared = changes.flatMap(({ before, after }) => (before === undefined && after ? [after] : []))
    const old = removed.filter((table) => !creates.delete(formatTable(table)))
    // Renaming an existing table is neither a drop nor a creation: the table stays in Meridian's list of tables.
    if (appeared.length > 0 && old.length > 0) continue
    drops.push(...old.map(bare))
    for (const table of appeared) creates.set(formatTable(table), table)
  }
  return {
    creates: [...creates.values()].map((each) => ({
      ...bare(each),
      column: isCopied(each) ? each.tenantColumn : null,
    })),
    drops,
  }
}

function stepOf(group: readonly Run[]): SqlStep {
  const index = group.find(({ isConcurrent }) => isConcurrent)?.assessment.concurrent?.index
  return {
    sql: group.flatMap(({ sql }) => sql),
    transactional: index === undefined,
    freeze: group.some(({ assessment }) => assessment.freeze === true),
    tables: tablesOf(group),
    ...createdAndDropped(group),
    ...(index === undefined ? {} : { index }),
  }
}

function undoOf(group: readonly Run[]): SqlStep[] {
  const { index, creates, tables } = stepOf(group)
  const sql = group
    .toReversed()
    .flatMap(({ assessment, isConcurrent }) => (isConcurrent ? assessment.concurrent?.undo : assessment.undo) ?? [])
  const step = { sql, transactional: index === undefined, freeze: false, tables, creates: [], drops: creates.map(bare) }
  return sql.length === 0 ? [] : [index === undefined ? step : { ...step, index: { ...index, action: 'drop' } }]
}

/**
 * Returns the migration's down file as an undo step, if the version needs it. Derived undo statements are preferred, because
 * they also fit a database that has applied only some steps. So the down file is used only if some statement has no derived
 * undo, and the whole version can be one transaction before the gate.
 */
function downStep(
  { down, name }: Migration,
  judged: readonly Judged[],
  before: Schema,
  after: Schema,
  placeholders: ReadonlyMap<string, string>,
  problems: Problem[],
): SqlStep | undefined {
  if (down === undefined || judged.every(({ assessment }) => assessment.undo !== undefined)) return undefined
  if (judged.some(({ assessment }) => assessment.contract !== undefined)) return undefined
  const warnUnused = (why: string, file = down.file, line: number | null = null): undefined =>
    void problems.push({
      severity: 'warning',
      code: 'down-file',
      file,
      line,
      message: `The way back is not used. ${why}`,
    })
  const downProblems: Problem[] = []
  const schema = after.copy()
  const downStatements = judgeScript(down, { schema, before, placeholders, isUp: false, problems: downProblems })
  const [first] = downProblems
  if (first !== undefined) return warnUnused(first.message, first.file, first.line)
  if (downStatements.length === 0) return undefined
  const alone = judged.find(({ assessment }) => assessment.concurrent !== undefined || assessment.isAlone === true)
  if (alone !== undefined)
    return warnUnused('This statement needs a step of its own. Move it to another file.', name, alone.line)
  if (downStatements.some(({ assessment }) => assessment.concurrent?.isRequired))
    return warnUnused('Leave out CONCURRENTLY.')
  const sqlOf = (table: Table | undefined): string | undefined => table && definitionOf(table).sql
  const unrestored = tablesOf([...judged, ...downStatements]).find(
    (table) => sqlOf(schema.find(table)) !== sqlOf(before.find(table)),
  )
  if (unrestored !== undefined) return warnUnused(`It does not make ${formatTable(unrestored)} what it was.`)
  const sql = downStatements.flatMap(({ assessment, statement }) => assessment.sql ?? [statement.text])
  return {
    sql,
    transactional: true,
    freeze: false,
    tables: tablesOf(downStatements),
    ...createdAndDropped(downStatements),
  }
}

function described(run: Run, before: Schema, freeze: boolean): PlannedStatement {
  const { assessment, line, contract, isConcurrent, changes } = run
  const tables = tablesOf([run])
  const existedBefore = (table: QualifiedName): boolean => before.find(table) !== undefined
  const keys = (table: Table | undefined): QualifiedName[] =>
    table?.constraints.flatMap((each) => each.references ?? []) ?? []
  // A new foreign key locks the table that it points to.
  const referencesExisting = changes.some(
    ({ before: old, after }) => keys(after).length > keys(old).length && keys(after).some(existedBefore),
  )
  const affectsExisting = tables.length === 0 || tables.some(existedBefore)
  const lock = isConcurrent ? 'SHARE UPDATE EXCLUSIVE' : assessment.lock
  return {
    line,
    sql: run.sql.join(';\n'),
    stage: contract === undefined ? 'expand' : 'contract',
    why: contract ?? null,
    freeze,
    lock: (affectsExisting ? lock : undefined) ?? (referencesExisting ? 'SHARE ROW EXCLUSIVE' : null),
    work: (affectsExisting ? assessment.work : undefined) ?? null,
    tables: tables.map(formatTable),
  }
}

function problemsOf(run: Run, planned: PlannedStatement | undefined): Omit<Problem, 'file' | 'line'>[] {
  const warnings = [...(run.assessment.warnings ?? [])]
  if (run.isHeldBack) {
    const message = `It waits for the gate, because ${run.contract}. If it fails there, it cannot be taken back. Consider a version of its own.`
    warnings.push({ code: 'after-gate', message })
  }
  if (planned?.lock === 'SHARE')
    warnings.push({
      code: 'blocking-index',
      message: 'Here the index cannot be built concurrently. Writes wait for it.',
    })
  const problems: Omit<Problem, 'file' | 'line'>[] = warnings.map((each) => ({ severity: 'warning', ...each }))
  if (run.isConcurrent && planned?.freeze === true) {
    const message = 'CONCURRENTLY cannot run between two statements that need a freeze. Move it behind them.'
    problems.push({ severity: 'refused', code: 'transaction', message })
  }
  return problems
}

/** The replication problems that the migration introduces. Each is reported at the last statement about its table. */
function tableProblems(runs: readonly Run[], before: Schema, after: Schema, file: string): Problem[] {
  const keyType = before.tables().filter(isSharded).map(keyTypeOfTable).next().value
  const lines = new Map(runs.flatMap((run) => tablesOf([run]).map((table) => [formatTable(table), run.line] as const)))
  return tablesOf(runs).flatMap((name) => {
    const [old, table] = [before.find(name), after.find(name)]
    if (table === undefined) return []
    const known = old === undefined ? [] : replicationFindings(before, old, keyType).map(({ message }) => message)
    return replicationFindings(after, table, keyType)
      .filter(({ message }) => !known.includes(message))
      .map((finding) => ({ ...finding, file, line: lines.get(formatTable(name)) ?? null }))
  })
}
