import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { Tables } from '../../db/tables-file.ts'
import { findInstallation } from '../../stored/installation.ts'
import type { Installation } from '../../stored/installation.ts'
import { absolute, blockSizeOf, interleaveSql, valuesLeft } from '../../stored/sequence-layout.ts'
import { SEQUENCE_STEP } from '../../stored/sql/sequence-sql.ts'
import { isSame } from '../catalog.ts'
import type { ReplicatedTable } from '../catalog.ts'
import { inGeneral, needing, refused, warning } from './finding.ts'
import type { Finding, OnProgress } from './finding.ts'
import { furthestValue, planSequence } from './sequence-plan.ts'
import type { SequenceChange, SequenceFault, SequenceInstance } from './sequence-plan.ts'
import { readSequences, readState, readStoredIds } from './sequence-states.ts'
import type { CatalogSequence, SequenceUse } from './sequence-states.ts'
import { readUncopiedTables } from './uncopied-tables.ts'

// The part of `meridian postgres check` that keeps two regions from generating the same id. Sequences are not replicated,
// so two databases would both give out order 101, and could not apply each other's row. The fix interleaves the sequence:
// all databases get an increment of 16 (or a multiple), and each its own offset. `planSequence` chooses the numbers, and
// this file reads the databases and words the findings.
//
// "Copied" tables are replicated. The user fills shared tables alike in every region, and local tables have each region's
// own rows.

export { SEQUENCE_STEP }

/** A fix must leave each database this many values, in all or in one cycle. */
const LEFT_MIN = { total: 100n, cycle: 2n }

const FAULTS: Readonly<Record<Exclude<SequenceFault, 'increment'>, string>> = {
  offset: 'has the offset of another database',
  'behind-rows': 'is behind the values in the tables',
  'behind-peer': 'is behind the values that another database has generated',
  blocks: 'has blocks of ids that overlap those of another database',
  cycle: 'loses its offset when its cycle begins again',
}

const MAY_READ_TAKEOVERS = `select has_table_privilege('meridian.taken', 'select') and has_table_privilege('meridian.agent', 'select')`
const TAKEOVERS = 'select node, ceil(max(opened_ms - mark_ms)) as ms from meridian.taken group by 1'

/** One database under check, with its replicated tables. */
export interface WithTables {
  readonly db: Database
  readonly copied: readonly ReplicatedTable[]
  /** The findings of this database. Each check appends its own. */
  readonly findings: Finding[]
}

type Inspected = WithTables & Pick<SequenceInstance, 'installed' | 'hasRows'>

/** A sequence of one database whose values must differ from those of the other databases. */
interface Candidate extends Inspected {
  readonly sequence: CatalogSequence
  /** The columns that the sequence fills. Empty if only a function, a trigger or the application calls `nextval`. */
  readonly uses: readonly SequenceUse[]
}

type Instance = Candidate & SequenceInstance

/**
 * Reports each sequence that can generate the same value in two databases. Only the sequences of extensions and of local tables
 * are exempt, and only if no replicated or shared table takes its values from them or refers to their table.
 */
export async function addSequenceFindings(
  inspected: readonly Inspected[],
  file: Tables,
  onProgress: OnProgress,
): Promise<void> {
  const databases = inspected.filter(({ copied }) => copied.length > 0)
  const installations: (Installation | undefined)[] = []
  for (const { db } of databases) installations.push(await findInstallation(db))
  const lostMs = await lostByFormerDatabases(databases.filter((_, at) => installations[at]?.isOutdated === false))
  const candidates: Candidate[] = []
  for (const database of databases) candidates.push(...(await findCandidates(database, file)))

  for (const same of Map.groupBy(candidates, ({ sequence }) => quoteTable(sequence)).values()) {
    // An unreadable table has a finding of its own. No offset can be chosen until every database is readable.
    if (same.some(({ uses }) => uses.some(({ table }) => !table.isReadable))) continue
    const unreadable = same.filter(({ sequence }) => !sequence.mayUseSchema || !sequence.maySelect)
    for (const each of unreadable) each.findings.push(await rightsFinding(each))
    if (unreadable.length > 0) continue
    const instances = await readInstances(same, onProgress)
    const changes = planSequence(instances, lostMs)
    for (const own of instances) {
      const change = changes.get(own)
      if (change !== undefined) own.findings.push(changeFinding(own, change, file))
      own.findings.push(...limitFindings(own, change?.wanted?.step ?? own.state.step, instances))
      // The sequence of an unlogged table follows that table, which has a finding of its own if it is replicated.
      if (own.sequence.isUnlogged && !(own.uses.length > 0 && own.uses.every(({ table }) => table.unlogged)))
        own.findings.push(unloggedFinding(own.sequence))
      if (databases.length > 1) continue
      const message = 'needs another offset in each region. Check all databases in one command.'
      own.findings.push(warning('sequence-alone', formatTable(own.sequence), message))
    }
  }
}

/** The longest time whose commits a takeover has lost, if they were those of a database that is no longer among these. */
async function lostByFormerDatabases(installed: readonly Inspected[]): Promise<bigint | undefined> {
  const [nodes, takeovers] = [new Set<string | undefined>(), [] as { node: string; ms: number }[]]
  for (const { db } of installed) {
    if ((await value(db, MAY_READ_TAKEOVERS)) !== true) continue
    nodes.add(await value<string>(db, 'select node from meridian.agent'))
    takeovers.push(...(await rows<(typeof takeovers)[number]>(db, TAKEOVERS)))
  }
  const times = takeovers.filter(({ node }) => !nodes.has(node)).map(({ ms }) => ms)
  return times.length === 0 ? undefined : BigInt(Math.max(...times))
}

const includes = (list: readonly QualifiedName[], name: QualifiedName): boolean =>
  list.some((each) => isSame(each, name))

/**
 * Finds the sequences of one database that must be interleaved. Also reports unreadable tables, and local sequences that a
 * function uses.
 */
async function findCandidates(database: Inspected, file: Tables): Promise<Candidate[]> {
  const { db, copied, findings } = database
  const uncopied = await readUncopiedTables(db, file, copied)
  findings.push(...uncopied.findings)
  const usesByName = Map.groupBy(
    [...copied, ...uncopied.tables].flatMap((table) => table.columns.map((column) => ({ table, column }))),
    ({ column }) => column.sequence && quoteTable(column.sequence),
  )
  const sequences = new Map((await readSequences(db, file)).map((each) => [quoteTable(each), each]))
  const candidates: Candidate[] = []
  // The sequences of columns come first, in the order of their tables.
  for (const name of new Set([...usesByName.keys(), ...sequences.keys()])) {
    const [sequence, uses = []] = [sequences.get(name ?? ''), usesByName.get(name)]
    if (sequence === undefined) continue
    if (uses.length > 0 || !sequence.isLocal) candidates.push({ ...database, sequence, uses })
    else if (sequence.caller !== null) {
      const message =
        `counts as local, so regions may generate the same values, and the function ${sequence.caller} uses it. ` +
        `If its values must be unique across regions, run ALTER SEQUENCE ${name} OWNED BY NONE, and check again.`
      findings.push(warning('sequence-local', formatTable(sequence), message))
    }
  }
  return candidates
}

async function readInstances(candidates: readonly Candidate[], onProgress: OnProgress): Promise<Instance[]> {
  const instances = []
  for (const each of candidates) {
    const state = await readState(each.db, each.sequence, each.uses)
    const storedIds = state.cycles ? [] : await readStoredIds(each.db, each.uses, state.step, onProgress)
    instances.push({ ...each, state, storedIds })
  }
  // The states are read again after all tables, so that an id that was generated meanwhile counts as no collision.
  for (const each of instances) each.state = await readState(each.db, each.sequence, each.uses)
  return instances
}

async function rightsFinding({ db, sequence }: Candidate): Promise<Finding> {
  const role = quoteName((await value<string>(db, 'select current_user')) ?? '')
  const grants = [
    ...(sequence.mayUseSchema ? [] : [`grant usage on schema ${quoteName(sequence.schema)} to ${role}`]),
    ...(sequence.maySelect ? [] : [`grant select, usage on sequence ${quoteTable(sequence)} to ${role}`]),
  ]
  return needing(refused('rights', formatTable(sequence), 'cannot be read.', ...grants), 'superuser')
}

function unloggedFinding(sequence: CatalogSequence): Finding {
  const message =
    'is unlogged. A crash resets it, and it can then generate the values of another region until the agent has corrected it.'
  const found = warning(
    'sequence-unlogged',
    formatTable(sequence),
    message,
    `alter sequence ${quoteTable(sequence)} set logged`,
  )
  return sequence.isOwned ? found : needing(found, 'superuser')
}

function changeFinding(own: Instance, { fault, wanted, floor }: SequenceChange, file: Tables): Finding {
  const { sequence, state, uses } = own
  const why = fault === 'increment' ? `counts by ${state.step}` : FAULTS[fault]
  const message = `${why}, so two regions can generate the same value${effectOf(uses, file)}`
  const refuse = (advice: readonly string[], ...fix: string[]): Finding =>
    refused('sequence', formatTable(sequence), [message, ...advice].join(' '), ...fix)
  if (wanted === undefined) return refuse(['Give it the same increment in every database, and check again.'])
  const left = valuesLeft(state, wanted.step, floor)
  if (left < LEFT_MIN[state.cycles ? 'cycle' : 'total']) {
    const widen = state.step < 0n ? 'lower its MINVALUE' : 'raise its MAXVALUE'
    return refuse([
      `Too few values are left to share: ${widen} or use bigint, and check again.`,
      ...(uses.length === 0 ? ['If its values may repeat, make it OWNED BY a column of a local table.'] : []),
    ])
  }
  // A person must agree to a new increment that the application can notice.
  const caveats: string[] = []
  if (wanted.step !== state.step && absolute(state.step) > 1n)
    caveats.push(
      `The application may take ${absolute(state.step)} ids for each value. The fix leaves room for that, but changes the increment to ${wanted.step}. ` +
        'For Hibernate, first set hibernate.id.sequence.increment_size_mismatch_strategy=log, and switch schema validation off.',
    )
  if (wanted.step !== state.step && state.cycles)
    caveats.push(`After the fix, its cycle has about ${left} values in each region.`)
  return needing(
    refuse(caveats, `begin; ${interleaveSql(quoteTable(sequence), state, wanted, floor)}; commit`),
    ...(sequence.isOwned ? [] : (['superuser'] as const)),
    ...(caveats.length === 0 ? [] : (['review'] as const)),
  )
}

/** What a repeated value does, as the end of a sentence. */
function effectOf(uses: readonly SequenceUse[], { shared, local = [] }: Tables): string {
  if (uses.length === 0) return ' for a function, a trigger or an application that calls nextval.'
  const tables = uses.map(({ table }) => table)
  const sharedTable = tables.find((table) => includes(shared, table))
  const target = sharedTable ?? tables.find((table) => includes(local, table))
  if (target === undefined) return ', and standbys stop following the tenants with the duplicate.'
  const advice = sharedTable ? ' Insert each row in one region, and copy it with its id to the others.' : ''
  return `, and a tenant that moves then points to another row of ${formatTable(target)}.${advice}`
}

/** Warnings about what the sequence allows once it has the increment `step`. */
function limitFindings({ sequence, state }: Instance, step: bigint, all: readonly Instance[]): Finding[] {
  const found: Finding[] = []
  const warn = (code: string, text: (amount: string) => string, amount: bigint, general: string): void =>
    void found.push(inGeneral(warning(code, formatTable(sequence), text(`${amount}`)), text(general), `${amount}`))
  if (!state.cycles && absolute(step < 0n ? state.min : state.max) <= 2n ** 31n) {
    const left = valuesLeft(state, step, furthestValue(all, step))
    warn('sequence-small', (amount) => `has ${amount} values left for each region. Consider bigint.`, left, 'few')
  }
  if (step === state.step && blockSizeOf(step) > 1n) {
    const text = (amount: string): string =>
      `leaves room for ${amount} ids with each value. An application that takes the increment for its block size repeats the ids of other regions.`
    warn('sequence-blocks', text, blockSizeOf(step), 'a block of')
  }
  return found
}
