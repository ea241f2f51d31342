import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteName } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { isSame, WITH_PARTITIONS } from '../catalog.ts'
import type { ForeignKey, ParentKey, Relation } from '../catalog.ts'

// Finds the foreign key that a `via` of the tables file stands for, in child tables and in directory tables.

/** The table's foreign keys to one of `listed` or to one of its partitions, each with that entry. The shortest come first. */
export function keysTo<T extends QualifiedName>(
  relations: readonly Relation[],
  table: Relation,
  listed: readonly T[],
): { key: ForeignKey; target: T }[] {
  return table.foreignKeys
    .flatMap((key) => {
      const root = relations.find((each) => isSame(each, key.target))?.root ?? key.target
      const target = listed.find((each) => isSame(each, root))
      return target === undefined ? [] : [{ key, target }]
    })
    .toSorted((a, b) => a.key.columns.length - b.key.columns.length)
}

/** Reads the key's operators with their schemas, because those of extensions are not on the search path. */
export async function readParentKey(
  db: Database,
  table: QualifiedName,
  column: string,
  key: ForeignKey,
): Promise<ParentKey> {
  const operators = await value<string[]>(
    db,
    `select array(select format('operator(%s.%s)', oprnamespace::regnamespace, oprname)
                  from unnest(conpfeqop) with ordinality u (id, place) join pg_operator o on o.oid = id order by place)
     from pg_constraint where conrelid in ${WITH_PARTITIONS} and conname = $3 and conparentid = 0`,
    [table.schema, table.name, key.name],
  )
  const joins = (row: string, parent: string): string =>
    key.columns
      .map(
        (name, at) =>
          `${parent}.${quoteName(key.targetColumns[at] ?? '')} ${operators?.[at]} ${row}.${quoteName(name)}`,
      )
      .join(' and ')
  return { column, key, joins }
}
