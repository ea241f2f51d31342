import { isDeepStrictEqual } from 'node:util'
import { formatTenant, spanOfTenant } from '@meridian/topology'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { overlapping } from '../../db/key-sets.ts'
import { homeTenant, NO_TENANT } from '../../db/keys.ts'
import { formatTable, quoteName, quoteTable } from '../../db/quoting.ts'
import { formatRow, namingColumns, readUniqueRules, textsSql } from '../../setup/check/unique-rules.ts'
import type { UniqueRule } from '../../setup/check/unique-rules.ts'
import { IS_MUTABLE } from '../../setup/row-constraints.ts'
import { hasStream } from '../../stored/state-queries.ts'
import type { DatabaseState, Refusal } from '../../stored/state.ts'
import { valueOf } from './trial.ts'
import type { BadRow, Sides } from './trial.ts'

// Turns the error of a row that a standby cannot apply into a cause and a remedy for the operator. The owner is the
// database that wrote the row. A tenant is set aside when the standby skips its changes, so that the other tenants of
// the subscription go on. These texts leave the region, so they show only the key of a row, and no other value.

/** The SQLSTATEs of unique and exclusion constraints. */
export const CONFLICTS = new Set(['23505', '23P01'])
const CHECK_VIOLATION = '23514'
export const NO_RIGHT = '42501'
const ALIGN = 'Make the table at the standby as it is at the owner'

interface Explanation {
  readonly cause: string
  readonly remedy: string
  /** The tenant of the row that is in the way. */
  readonly rival?: string
  /** The conflicting row exists only at the standby. A new copy would delete it, so an operator must ask for that. */
  readonly differs?: true
}

/** The columns that identify the row in a message. `fencedBy` is the table's tenant column. */
const columnsOf = ({ change: { table } }: BadRow): string[] => namingColumns(table, table.fencedBy ?? '')

export function placeOf(bad: BadRow): string {
  const columns = columnsOf(bad)
  const values = columns.map((name) => valueOf(bad.change, name))
  return `the row ${formatRow(columns, values)} of ${formatTable(bad.change.table)}`
}

/** The record that is stored with a tenant that is set aside. */
export function refusalOf(bad: BadRow, { cause, remedy, differs }: Explanation): Refusal {
  const isGlobal = (valueOf(bad.change, bad.change.table.fencedBy ?? NO_TENANT) ?? null) === null
  const who = `tenant ${formatTenant(bad.tenant)}${isGlobal ? ', which has the global rows,' : ''}`
  const head = `${who} is set aside, and the others go on. Its copy stands still at ${placeOf(bad)}`
  const end = differs
    ? ''
    : `${remedy === ALIGN ? ', or correct the row at the owner' : ''}. The tenant is then copied again`
  return {
    tenant: bad.tenant,
    table: formatTable(bad.change.table),
    text: `${head}: ${cause}. ${remedy}${end}`,
    ...(differs && { differs }),
  }
}

export async function explain(sides: Sides, local: DatabaseState, bad: BadRow): Promise<Explanation> {
  const { table, row } = bad.change
  const { code = '', constraint, message, where } = bad.error
  if (CONFLICTS.has(code)) return explainConflict(sides, local, bad)
  if (code === CHECK_VIOLATION && constraint === undefined && table.kind === 'p')
    return {
      cause: 'the standby has no partition for it',
      remedy: 'Create that as at the owner, and run `meridian postgres install`',
    }
  if (await hasConstraint(sides.owner, bad, 'not convalidated'))
    return {
      cause: `${message}, which is NOT VALID`,
      remedy: 'Correct the row at the owner, or drop the constraint in every region',
    }
  if (code === CHECK_VIOLATION && (await hasConstraint(sides.owner, bad, IS_MUTABLE)))
    return {
      cause: `${message}, which is not immutable`,
      remedy: 'Correct the row at the owner, or replace the constraint with a trigger in every region',
    }
  if (code === NO_RIGHT) return { cause: message, remedy: '`meridian postgres check` prints the fix' }
  if (where?.includes('PL/pgSQL') === true)
    return {
      cause: `a trigger or function at the standby fails with SQLSTATE ${code}`,
      remedy: 'Repair it: `meridian postgres check` names the triggers that run for copied rows',
    }
  const lacking = table.columns.find(
    ({ name, labels }) => labels.length > 0 && row.get(name) && !labels.includes(row.get(name) ?? ''),
  )
  if (lacking !== undefined)
    return {
      cause: `the type ${lacking.type} at the standby lacks the value of ${lacking.name}`,
      remedy: 'Add it there with `alter type`',
    }
  // Messages of other classes may quote values.
  return {
    cause: /^(23|42|54)/.test(code) ? message : `the standby refuses one of its values with SQLSTATE ${code}`,
    remedy: ALIGN,
  }
}

/** Whether the owner has the violated constraint too, and it meets `condition`. The error for NOT NULL names only the column. */
async function hasConstraint(owner: Database, { error }: BadRow, condition: string): Promise<boolean> {
  const sql = `select true from pg_constraint join pg_namespace n on n.oid = connamespace left join pg_class c on c.oid = conrelid
    where ${condition} and nspname = $1 and relname is not distinct from $2
      and (conname = $3 or contype = 'n' and conkey[1] = (select attnum from pg_attribute where attrelid = c.oid and attname = $4))`
  return (await value(owner, sql, [error.schema, error.table, error.constraint, error.column])) === true
}

async function explainConflict({ db, owner }: Sides, local: DatabaseState, bad: BadRow): Promise<Explanation> {
  const columns = columnsOf(bad)
  const other = await conflictingRow(db, bad, columns)
  const cause = `it conflicts in ${bad.error.constraint} with ${other ? `the row ${formatRow(columns, other)}` : 'another row'}`
  if (other === undefined) return { cause, remedy: ALIGN }
  const rival = other[columns.indexOf(bad.change.table.fencedBy ?? NO_TENANT)] ?? homeTenant(local.keyType)
  // The remedy depends on what this database does with the conflicting row's tenant: it may write it (`leading`), replicate
  // it (`following`), have set it aside (`refusal`), or merely have leftover rows.
  const [rivalCopy] = overlapping(local.copies, spanOfTenant(local.keyType, rival))
  if (rival === bad.tenant) {
    const [ours, theirs] = [await brokenRule(db, bad), await brokenRule(owner, bad)]
    if (rivalCopy?.state !== 'following' || !isDeepStrictEqual(ours, theirs)) return { cause, remedy: ALIGN, rival }
    // The owner made the same change under the same constraint, so it did not have the conflicting row.
    const remedy =
      "If that row is not needed, run `meridian postgres recopy URL` for the standby's database, which deletes its last copy"
    return { cause: `${cause} that the standby has`, remedy, rival, differs: true }
  }
  if (rivalCopy?.refusal !== undefined)
    return { cause: `${cause}, whose tenant is set aside`, remedy: 'Follow the remedy for that tenant', rival }
  if (rivalCopy?.state === 'leading' || (rivalCopy !== undefined && hasStream(rivalCopy)))
    return { cause, remedy: 'Give the latter another value, at its owner', rival }
  const remedy =
    "If that row is not needed, delete it there as the agent's role, after `set session_replication_role = replica`"
  return { cause: `${cause}, of a range that the standby does not follow`, remedy, rival }
}

async function brokenRule(
  db: Database,
  { change, error }: Pick<BadRow, 'change' | 'error'>,
): Promise<UniqueRule | undefined> {
  const rules = await readUniqueRules(db, change.table)
  return rules.find((each) => each.name === error.constraint && each.table.schema === error.schema)
}

/** Finds the local row with which the change conflicts in a unique or exclusion constraint, and returns these columns of it. */
async function conflictingRow(
  db: Database,
  { change, error }: BadRow,
  columns: readonly string[],
): Promise<string[] | undefined> {
  const { table } = change
  const rule = await brokenRule(db, { change, error })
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
