import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName, quoteTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import type { Tables } from '../../db/tables-file.ts'
import { hasPeriodSql, isEnforcedSql } from '../../stored/global/key-sql.ts'
import { isSame } from '../catalog.ts'
import type { ForeignKey, Relation, Sharded } from '../catalog.ts'
import { hasReadableTenant, tenantOf } from '../children/tenant-of.ts'
import { inGeneral, refused, warning } from './finding.ts'
import type { Finding, OnProgress } from './finding.ts'

// Checks foreign keys, for `meridian postgres check` and for tables that a schema change adds. A tenant moves between
// regions alone. So if an order of tenant 1 refers to a product of tenant 2, the reference points to nothing after a move.

/**
 * A table's kind in the user's tables file.
 *
 * - `tenant`: rows move with their tenant, and are replicated to its standby regions
 * - `global`: one region, the home, writes the rows, and all regions replicate them
 * - `local`: each region has its own rows
 * - `shared`: the user fills the table alike in every region
 */
type Kind = 'tenant' | 'global' | 'local' | 'shared' | 'unlisted'

const DANGLING = 'After a move, the reference points to nothing.'
const KEEP_WITHIN = 'No row points to another tenant now, and the application must keep it so.'

const withoutAction = (target: string): string =>
  `So a row of ${target} cannot be deleted in one transaction with the rows of other regions that refer to it. ` +
  'If you delete such rows, give it CASCADE or SET NULL, and let the application leave that work to the database.'

const WITH_PERIOD =
  'The home checks a delete or a shorter period only against the rows that it has. `meridian status` names a tenant whose rows are no longer covered.'

interface KeyFacts {
  readonly isEnforced: boolean
  readonly hasPeriod: boolean
  /**
   * For each column, the operator that compares the referenced value with the referring one. It has its schema, because the
   * operators of extensions are not on the search path.
   */
  readonly operators: readonly string[]
}

const KEY_FACTS = `select ${isEnforcedSql('k')} as "isEnforced", ${hasPeriodSql('k')} as "hasPeriod",
    array(select format('operator(%s.%s)', oprnamespace::regnamespace, oprname)
          from unnest(conpfeqop) with ordinality u (id, n) join pg_operator o on o.oid = id order by n) as operators
  from pg_constraint k join pg_class c on c.oid = conrelid join pg_namespace s on s.oid = relnamespace
  where nspname = $1 and relname = $2 and conname = $3`

const factsOf = async (db: Database, { schema, name }: QualifiedName, key: ForeignKey): Promise<KeyFacts | undefined> =>
  (await rows<KeyFacts>(db, KEY_FACTS, [schema, name, key.name]))[0]

/**
 * The severity and advice for a foreign key, by the kinds of its table and its target. Apply workers check no foreign keys,
 * so none stops replication. A key is refused if rows would be left behind and the tables file does not say so.
 */
const KIND_RULES: Partial<Record<`${Kind} ${Kind}`, (table: string, target: string) => [typeof refused, string]>> = {
  'shared tenant': (table) => [refused, `whose rows move away. List ${table} under "tables".`],
  'unlisted tenant': (table) => [refused, `whose rows move away. List ${table} under "tables".`],
  'tenant unlisted': () => [refused, 'which other regions lack. List that under "tables", "global" or "shared".'],
  'global unlisted': () => [refused, 'which other regions lack. List that under "global" or "shared".'],
  'tenant local': (_, target) => [warning, `which is local. ${DANGLING} List ${target} under "tables" or "global".`],
  'global local': (_, target) => [warning, `which is local. ${DANGLING} List ${target} under "global".`],
  'global tenant': (table) => [
    warning,
    'whose rows belong to tenants. If the home lacks the referenced row, a write of this key commits across the WAN, and needs a proxy and max_prepared_transactions. ' +
      `Away from the home, so does a delete whose action changes ${table}. To avoid both, list ${table} under "tables".`,
  ],
  'local tenant': (table) => [
    warning,
    `whose rows move away. The rows of ${table} stay, and may then point to nothing. If they must follow, list ${table} under "tables".`,
  ],
  'shared global': (table) => [
    warning,
    `which is global. A delete there leaves the rows of other regions. List ${table} under "global".`,
  ],
}

/**
 * Reports the foreign keys that may leave their tenant, point to a table that some region lacks, or hinder deletes of
 * global rows.
 */
export async function foreignKeyFindings(
  db: Database,
  relations: readonly Relation[],
  file: Tables,
  sharded: readonly Sharded[],
  onProgress: OnProgress = () => {},
): Promise<Finding[]> {
  const rootOf = (table: QualifiedName): QualifiedName => relations.find((each) => isSame(each, table))?.root ?? table
  const among = <T extends QualifiedName>(tables: readonly T[], table: QualifiedName): T | undefined => {
    const root = rootOf(table)
    return tables.find((each) => isSame(each, root))
  }
  const { tables: tenant, global = [], local = [], shared } = file
  const lists = { tenant, global, local, shared }
  const kindOf = (table: QualifiedName): Kind =>
    (['tenant', 'global', 'local', 'shared'] as const).find((kind) => among(lists[kind], table)) ?? 'unlisted'
  const found: Finding[] = []
  for (const table of relations) {
    for (const key of table.foreignKeys) {
      const [subject, target] = [formatTable(table), formatTable(rootOf(key.target))]
      const add = (finding: Finding, general: string): void =>
        void found.push(inGeneral(finding, `has a foreign key ${general}`, `${key.name} to ${target}`))
      const orDrop = (finding: typeof refused, message: string): Finding => {
        const drop = `alter table ${quoteTable(table)} drop constraint ${quoteName(key.name)}`
        return finding('foreign-key', subject, `${key.name} ${message} Or drop the constraint: ${drop}`)
      }
      const kinds = `${kindOf(table)} ${kindOf(key.target)}` as const
      const rule = KIND_RULES[kinds]
      if (rule !== undefined) {
        const [[finding, advice], [, general]] = [rule(subject, target), rule('this table', 'the target')]
        add(orDrop(finding, `points to ${target}, ${advice}`), `to a table ${general} Or drop the constraint.`)
      }
      if (['tenant global', 'local global'].includes(kinds) && !key.hasDeleteAction) {
        const { isEnforced = true, hasPeriod = false } = (await factsOf(db, table, key)) ?? {}
        const [message, general] = hasPeriod
          ? [`has a period, and so no ON DELETE action. ${WITH_PERIOD}`, `with a period. ${WITH_PERIOD}`]
          : [
              `has no ON DELETE action. ${withoutAction(target)}`,
              `without an ON DELETE action. ${withoutAction('the target')}`,
            ]
        if (isEnforced) add(warning('delete-action', subject, `${key.name} ${message}`), general)
      }
      // The rest concerns keys between two tenant tables. Such a key stays within a tenant if it pairs their tenant columns, or
      // if `install` has yet to derive the table's tenant column from this very key (`via`).
      const [from, to] = [among(sharded, table), among(sharded, key.target)]
      if (from === undefined || to === undefined) continue
      if (key.columns.some((column, at) => column === from.tenant.name && key.targetColumns[at] === to.tenant.name))
        continue
      const isVia = from.via?.parents.some((each) => each.key === key) === true
      if (isVia && from.via?.parents.length === 1 && from.via.present === undefined) continue
      onProgress(`checking the foreign keys of ${subject}`)
      const crossing = await crossingTenant(db, table, key, from, to)
      if (crossing === undefined) {
        // A child table gets its tenant through the key `via`, and Meridian's trigger keeps that key within the tenant.
        if (isVia) continue
        const lack = `lacks ${from.tenant.name}. ${KEEP_WITHIN}`
        add(warning('foreign-key', subject, `${key.name} ${lack}`), `that ${lack}`)
      } else
        found.push(
          orDrop(refused, `links a row of tenant ${crossing} to another tenant in ${target}. Change such rows.`),
        )
    }
  }
  return found
}

/** Finds a tenant with a row that refers by this key to a row of another tenant. */
async function crossingTenant(
  db: Database,
  table: Relation,
  key: ForeignKey,
  from: Sharded,
  to: Sharded,
): Promise<string | undefined> {
  // Tables that cannot be read have been refused by another finding.
  if (!table.isReadable || ![from, to].every(hasReadableTenant)) return undefined
  const { operators = [] } = (await factsOf(db, table, key)) ?? {}
  const on = key.columns.map(
    (column, at) => `b.${quoteName(key.targetColumns[at] ?? '')} ${operators[at] ?? '='} a.${quoteName(column)}`,
  )
  const [mine, theirs] = [`${tenantOf(from, 'a')}::text`, `${tenantOf(to, 'b')}::text`]
  return value<string>(
    db,
    `select ${mine} from ${quoteTable(table)} a join ${quoteTable(key.target)} b on ${on.join(' and ')}
     where ${mine} collate "C" <> ${theirs} collate "C" limit 1`,
  )
}
