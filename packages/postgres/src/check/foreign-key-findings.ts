import { value } from '../connection.ts'
import type { Database } from '../connection.ts'
import { formatTable, quoteName, quoteTable } from '../quoting.ts'
import type { QualifiedName } from '../quoting.ts'
import type { Tables } from '../tables-file.ts'
import { isSame } from './catalog.ts'
import type { ForeignKey, Relation, Sharded } from './catalog.ts'
import { refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'

/** A tenant moves alone. So a foreign key must stay within one tenant, or point to a table that every region has. */
export async function foreignKeyFindings(
  db: Database,
  relations: readonly Relation[],
  file: Tables,
  sharded: readonly Sharded[],
): Promise<Finding[]> {
  const rootOf = (table: QualifiedName): QualifiedName => relations.find((each) => isSame(each, table))?.root ?? table
  const among = <T extends QualifiedName>(tables: readonly T[], table: QualifiedName): T | undefined =>
    tables.find((each) => isSame(each, rootOf(table)))
  const found: Finding[] = []
  for (const table of relations) {
    for (const key of table.foreignKeys) {
      const [subject, target] = [formatTable(table), formatTable(rootOf(key.target))]
      const [fromSharded, toSharded] = [among(file.tables, table), among(file.tables, key.target)]
      const refuse = (message: string): void => {
        const drop = `alter table ${quoteTable(table)} drop constraint ${quoteName(key.name)}`
        found.push(refused('foreign-key', subject, `${key.name} ${message} Or drop the constraint: ${drop}`))
      }
      if (toSharded && !fromSharded)
        refuse(`points to ${target}, whose rows move away. List ${subject} under "tables".`)
      if (fromSharded && !toSharded && !among(file.shared, key.target))
        refuse(`points to ${target}, which other regions lack. List that under "tables" or "shared".`)
      const [from, to] = [among(sharded, table), among(sharded, key.target)]
      if (from === undefined || to === undefined) continue
      if (key.columns.some((column, at) => column === from.tenant.name && key.targetColumns[at] === to.tenant.name))
        continue
      const crossing = await crossingTenant(db, table, key, from, to)
      if (crossing === undefined) {
        const message = `${key.name} lacks ${from.tenant.name}. No row points to another tenant now, and the application must keep it so.`
        found.push(warning('foreign-key', subject, message))
      } else refuse(`links a row of tenant ${crossing} to another tenant in ${target}. Change such rows.`)
    }
  }
  return found
}

async function crossingTenant(
  db: Database,
  table: Relation,
  key: ForeignKey,
  from: Sharded,
  to: Sharded,
): Promise<string | undefined> {
  // These are refused already, and could not be read.
  if ([table, from, to].some(({ isReadable }) => !isReadable)) return undefined
  const on = key.columns.map((column, at) => `a.${quoteName(column)} = b.${quoteName(key.targetColumns[at] ?? '')}`)
  const [mine, theirs] = [`a.${quoteName(from.tenant.name)}::text`, `b.${quoteName(to.tenant.name)}::text`]
  return value<string>(
    db,
    `select ${mine} from ${quoteTable(table)} a join ${quoteTable(key.target)} b on ${on.join(' and ')}
     where ${mine} collate "C" <> ${theirs} collate "C" limit 1`,
  )
}
