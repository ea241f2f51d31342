import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { Tables } from '../../db/tables-file.ts'
import { findInstallation } from '../../stored/installation.ts'
import { SEQUENCE_STEP } from '../../stored/sql/sequence-sql.ts'
import { isSame, readRelations } from '../catalog.ts'
import type { Copied, Relation } from '../catalog.ts'
import { asWarning, inGeneral, needing, refused, warning } from './finding.ts'
import type { Finding, OnProgress } from './finding.ts'
import { accessFindings } from './table-findings.ts'

export { SEQUENCE_STEP }

/** Other databases begin this far above all values: the one in use draws more until it is fixed too. */
const HEADROOM = 1_000_000n
/** A fix must leave each database so many values. */
const LEFT_MIN = 100n
const TYPE_MAX = new Map([
  ['int2', 2n ** 15n - 1n],
  ['int4', 2n ** 31n - 1n],
])

export interface WithTables {
  readonly db: Database
  readonly copied: readonly Copied[]
  /** Is added to. */
  readonly findings: Finding[]
}

interface State {
  readonly step: bigint
  /** The last value that it gave, or else the first that it will give. */
  readonly last: bigint
  readonly next: bigint
  readonly max: bigint
}

/**
 * Rows move, so no database may draw a value that another has drawn or will draw. That also holds for shared tables, and
 * for the local ones to which they point.
 */
export async function addSequenceFindings(
  inspected: readonly WithTables[],
  { shared, local = [] }: Tables,
  onProgress: OnProgress,
): Promise<void> {
  const usable = inspected.filter(({ copied }) => copied.length > 0)
  // Earlier releases have installed shared tables without these rules, and `install` must go on working there.
  const accepted: QualifiedName[] = []
  for (const { db } of usable) accepted.push(...((await findInstallation(db))?.shared ?? []))
  const isShared = (table: Relation): boolean => shared.some((each) => isSame(each, table))
  const isAccepted = (table: Relation): boolean => isShared(table) && accepted.some((each) => isSame(each, table))
  const databases = []
  for (const { db, copied, findings } of usable) {
    const targets = copied.flatMap(({ foreignKeys }) => foreignKeys.map(({ target }) => target))
    const others = [...shared, ...local.filter((table) => targets.some((target) => isSame(target, table)))]
    const common = others.length === 0 ? [] : (await readRelations(db, others)).filter(({ root }) => root === null)
    for (const table of common.filter(({ isReadable }) => !isReadable)) {
      const lacks = await accessFindings(db, table, (await value<string>(db, 'select current_user')) ?? '')
      findings.push(...(isAccepted(table) ? lacks.map(asWarning) : lacks))
    }
    databases.push({ db, findings, tables: [...copied, ...common] })
  }
  const all = databases.flatMap(({ tables }) =>
    tables.flatMap(({ columns }) => columns.flatMap(({ sequence }) => sequence ?? [])),
  )
  for (const sequence of new Map(all.map((each) => [quoteTable(each), each])).values()) {
    const users = []
    for (const { db, tables, findings } of databases) {
      const uses = tables.flatMap((table) =>
        table.columns.flatMap((column) =>
          column.sequence && isSame(column.sequence, sequence) ? [{ table, column }] : [],
        ),
      )
      if (uses.length === 0 || uses.some(({ table }) => !table.isReadable)) continue
      const report = uses.every(({ table }) => isAccepted(table)) ? warning : refused
      const state = await stateOf(db, sequence)
      if (state === undefined) {
        const role = quoteName((await value<string>(db, 'select current_user')) ?? '')
        const grant = `grant select on sequence ${quoteTable(sequence)} to ${role}`
        findings.push(needing(report('rights', formatTable(sequence), 'cannot be read.', grant), 'superuser'))
        continue
      }
      // The highest value in the tables, for each offset.
      const highest = new Map<bigint, bigint>()
      for (const { table, column } of uses.filter((use) => /^int[248]$/.test(use.column.base ?? ''))) {
        onProgress(`checking the ids of ${formatTable(table)}`)
        const name = quoteName(column.name)
        const sql = `select max(${name})::text as top from ${quoteTable(table)} where ${name} >= 0 group by ${name} % ${SEQUENCE_STEP}`
        for (const { top } of await rows<{ top: string }>(db, sql))
          highest.set(offsetOf(BigInt(top)), largest(BigInt(top), highest.get(offsetOf(BigInt(top))) ?? 0n))
      }
      const max = [state.max, ...uses.flatMap(({ column }) => TYPE_MAX.get(column.base ?? '') ?? [])].reduce((a, b) =>
        a < b ? a : b,
      )
      users.push({
        db,
        findings,
        highest,
        state,
        max,
        report,
        sharedTable: uses.map(({ table }) => table).find(isShared),
        localTable: local.find((each) => uses.some(({ table }) => isSame(table, each))),
        isOwned: uses.every(({ table }) => table.owned),
      })
    }
    // Read again, after all tables: a value that was drawn meanwhile is no collision.
    for (const user of users) user.state = (await stateOf(user.db, sequence)) ?? user.state

    const top = largest(0n, ...users.flatMap(({ state, highest }) => [state.last, ...highest.values()]))
    const taken = new Set<bigint>()
    const wrong = []
    for (const user of users) {
      const { step, next } = user.state
      const offset = offsetOf(next)
      const isBehind = users.some(({ highest }) => (highest.get(offset) ?? -1n) >= next)
      if (step <= 0n || step % SEQUENCE_STEP !== 0n) wrong.push({ user, why: `counts by ${step}` })
      else if (taken.has(offset)) wrong.push({ user, why: 'has the offset of another database' })
      else if (isBehind) wrong.push({ user, why: 'is behind the values in the tables' })
      else taken.add(offset)
    }
    const subject = formatTable(sequence)
    for (const { user, why } of wrong) {
      let offset = 0n
      while (taken.has(offset)) offset += 1n
      taken.add(offset)
      const room = (user.max - top) / 100n
      const floor = top + (user.state.last === top && top > 1n ? 0n : room < HEADROOM ? room : HEADROOM)
      const target = user.sharedTable ?? user.localTable
      const advice = user.sharedTable ? ' Insert each row in one region, and copy it with its id to the others.' : ''
      const effect =
        target === undefined
          ? 'standbys stop following the tenants with the duplicate.'
          : `a tenant that moves then points to another row of ${formatTable(target)}.${advice}`
      const message = `${why}, so two regions can draw the same value, and ${effect}`
      const fix = interleave(sequence, floor, offset)
      const caveat = caveatOf(user.state.step, user.max - floor, fix)
      user.findings.push(
        caveat === undefined
          ? needing(user.report('sequence', subject, message, fix), ...(user.isOwned ? [] : (['superuser'] as const)))
          : user.report('sequence', subject, `${message} ${caveat}`),
      )
    }
    for (const { findings, max } of users) {
      const left = (max - top) / SEQUENCE_STEP
      if (max > 0n && max < 2n ** 31n) {
        const has = (amount: string): string => `has ${amount} values left for each region. Consider bigint.`
        findings.push(inGeneral(warning('sequence-small', subject, has(`${left}`)), has('few'), `${left}`))
      }
      if (databases.length === 1)
        findings.push(
          warning(
            'sequence-alone',
            subject,
            'needs another offset in each region. Check all databases in one command.',
          ),
        )
    }
  }
}

/** What to do first, if the fix would fail or could break the application. */
function caveatOf(step: bigint, room: bigint, fix: string): string | undefined {
  if (step < 0n) return 'Let it count upwards, and check again.'
  if (room / SEQUENCE_STEP < LEFT_MIN)
    return 'Too few values are left to share: raise its MAXVALUE or use bigint, and check again.'
  if (step === 1n || step === SEQUENCE_STEP) return undefined
  return `The application may take ${step} ids for each value, as Hibernate does. Make sure that it takes one, and then run: ${fix}`
}

/** `ALTER SEQUENCE` holds back `nextval` until the commit, so nothing is drawn between the two steps. */
function interleave(sequence: QualifiedName, floor: bigint, offset: bigint): string {
  const name = quoteTable(sequence)
  const start = `(greatest(last_value, ${floor}) / ${SEQUENCE_STEP} + 1) * ${SEQUENCE_STEP} + ${offset}`
  return `begin; alter sequence ${name} increment by ${SEQUENCE_STEP}; select setval(${quoteText(name)}, ${start}) from ${name}; commit`
}

async function stateOf(db: Database, sequence: QualifiedName): Promise<State | undefined> {
  const name = quoteTable(sequence)
  if ((await value(db, `select has_sequence_privilege($1, 'select')`, [name])) !== true) return undefined
  const [row] = await rows<{ step: string; last: string; called: boolean; max: string }>(
    db,
    `select seqincrement as step, last_value as last, is_called as called, seqmax as max
     from ${name}, pg_sequence where seqrelid = $1::regclass`,
    [name],
  )
  if (row === undefined) return undefined
  const [step, last] = [BigInt(row.step), BigInt(row.last)]
  return { step, last, next: row.called ? last + step : last, max: BigInt(row.max) }
}

const offsetOf = (drawn: bigint): bigint => ((drawn % SEQUENCE_STEP) + SEQUENCE_STEP) % SEQUENCE_STEP
const largest = (...values: bigint[]): bigint => values.reduce((a, b) => (a > b ? a : b))
