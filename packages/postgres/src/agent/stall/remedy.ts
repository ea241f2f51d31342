import { rangeContains } from '@meridian/topology'
import { formatRow, namingColumns, readUniqueRules, textsSql } from '../../check/unique-rules.ts'
import { value } from '../../connection.ts'
import type { Database } from '../../connection.ts'
import { keyOfTenant } from '../../keys.ts'
import { formatTable, quoteName, quoteTable } from '../../quoting.ts'
import { copiesOn } from '../plan/copy-index.ts'
import { hasStream } from '../state-queries.ts'
import type { DatabaseState, Stream } from '../state.ts'
import type { Refusal } from './trial.ts'

const CONFLICTS = new Set(['23505', '23P01'])
const CHECK_VIOLATION = '23514'
export const NO_RIGHT = '42501'

/** Names the row, the cause and what to do. Of the row's values it shows only the key: the text leaves the region. */
export async function explain(db: Database, local: DatabaseState, stream: Stream, refusal: Refusal): Promise<string> {
  const { change, table, error } = refusal
  const columns = table.fencedBy === null ? [] : namingColumns(table, table.fencedBy)
  const row = formatRow(
    columns,
    columns.map((name) => change.row.get(name) ?? change.key.get(name)),
  )
  const tenant = change.row.get(table.fencedBy ?? '') ?? change.key.get(table.fencedBy ?? '') ?? ''
  const copy = copiesOn(local, stream.name).find((each) => rangeContains(each, keyOfTenant(local.keyType, tenant)))
  const head = `the ${stream.kind === 'steady' ? 'stream' : 'first copy'} stands still at the row ${row} of ${formatTable(table)}`
  const { code = '' } = error
  const again = `run \`meridian postgres recopy URL --shard ${copy?.shard}\` for the standby's database`
  // A first copy reads the present row at each attempt. A stream keeps the old one.
  const otherwise = stream.kind === 'steady' ? again : 'correct the row at the owner'
  const align = `Make the table at the standby as it is at the owner. If it is so already, ${otherwise}`

  if (CONFLICTS.has(code)) {
    const other = await conflictingRow(db, refusal, columns)
    const cause = `${head}: it conflicts in ${error.constraint} with ${other ? `the row ${formatRow(columns, other)}` : 'another row'}`
    if (other?.[0] === undefined) return `${cause}. ${align}`
    const key = keyOfTenant(local.keyType, other[0])
    if (copy !== undefined && rangeContains(copy, key)) return `${cause} that the standby has. ${align}`
    const holder = local.copies.find((each) => rangeContains(each, key))
    if (holder?.state === 'leading' || (holder !== undefined && hasStream(holder)))
      return `${cause}. Give the latter another value, at its owner. You may undo that for one of the two when all streams have caught up`
    return `${cause}, of a range that the standby does not follow. If that row is not needed, delete it there after \`set session_replication_role = replica\``
  }
  if (code === CHECK_VIOLATION && error.constraint === undefined && table.kind === 'p')
    return `${head}: the standby has no partition for it. Create that as at the owner, and run \`meridian postgres install\``
  if (code === NO_RIGHT) return `${head}: ${error.message}. \`meridian postgres check\` prints the fix`
  if (error.where?.includes('PL/pgSQL') === true)
    return `${head}: a trigger or function at the standby fails with SQLSTATE ${code}. \`meridian postgres check\` names the triggers that run for copied rows`
  // Messages of other classes may quote values.
  const cause = /^(23|42|54)/.test(code) ? error.message : `the standby refuses one of its values with SQLSTATE ${code}`
  return `${head}: ${cause}. ${align}`
}

/** These columns of the row that is in the way. */
async function conflictingRow(
  db: Database,
  { change, table, error }: Refusal,
  columns: readonly string[],
): Promise<string[] | undefined> {
  const rules = await readUniqueRules(db, table)
  const rule = rules.find((each) => each.name === error.constraint && each.table.schema === error.schema)
  if (rule === undefined || columns.length === 0) return undefined
  const plain = table.columns.filter(({ generated }) => generated === null)
  const given = plain.map(({ name, type }, at) => `$${at + 2}::text::${type} as ${quoteName(name)}`)
  const computed = table.columns.flatMap(({ name, generated }) =>
    generated === null ? [] : `${generated} as ${quoteName(name)}`,
  )
  const conflicts = rule.parts.map(({ sql, operator }) => {
    const wanted = `(select ${sql} from refused)`
    return `(${sql} ${operator} ${wanted} or ${rule.nullsConflict} and ${sql} is null and ${wanted} is null)`
  })
  // Under an exclusion constraint, an updated row may also overlap its own old state.
  const itself = change.kind === 'update' ? columns.map((name) => change.key.get(name) ?? change.row.get(name)) : []
  return value<string[]>(
    db,
    `with refused as not materialized (select ${['*', ...computed].join()} from (select ${given.join()}) given)
     select ${textsSql(columns)} from ${quoteTable(rule.table)}
     where ${[`(${rule.predicate})`, ...conflicts].join(' and ')} order by ${textsSql(columns)} = $1 limit 1`,
    [itself, ...plain.map(({ name }) => change.row.get(name) ?? change.key.get(name))],
  )
}
