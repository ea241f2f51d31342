import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { WITH_PARTITIONS } from '../catalog.ts'
import { warning } from './finding.ts'
import type { Finding } from './finding.ts'

// Finds the application's own publications of a table that Meridian replicates. Their column lists restrict the choice of a
// replica identity. `meridian postgres check` also warns that their subscribers see a tenant's move between regions as
// inserts or deletes.

/** A publication of the application, such as one for change data capture. */
export interface Publication {
  readonly name: string
  readonly hasAllTables: boolean
  /** The table's column list, if updates or deletes are published. These fail unless the list covers the replica identity. */
  readonly columns: readonly string[] | null
}

/**
 * Reads the publications that have the table or one of its partitions. A publication appears once for each distinct column list.
 */
export function readPublications(db: Database, table: QualifiedName): Promise<Publication[]> {
  return rows<Publication>(
    db,
    `select distinct pubname as name, puballtables as "hasAllTables",
            (select array_agg(attname::text) from pg_attribute
             where attrelid = c.oid and attnum = any(prattrs) and (pubupdate or pubdelete)) as columns
     from pg_publication p cross join pg_class c left join pg_publication_rel on prpubid = p.oid and prrelid = c.oid
     where c.oid = any(array${WITH_PARTITIONS}) and pubname !~ '^meridian_'
       and (puballtables or prrelid is not null
            or exists (select from pg_publication_namespace where pnpubid = p.oid and pnnspid = c.relnamespace)) order by 1`,
    [table.schema, table.name],
  )
}

export function publicationFindings(table: QualifiedName, publications: readonly Publication[]): Finding[] {
  return [...new Map(publications.map((each) => [each.name, each])).values()].map(({ name, hasAllTables }) =>
    warning(
      'publication',
      formatTable(table),
      `is in the publication ${name}. Its readers get the rows of a tenant that arrives here as inserts, and of one that leaves as deletes.` +
        (hasAllTables
          ? ' FOR ALL TABLES also publishes the schema meridian, which stops a subscriber that lacks it. Publish your own schemas instead.'
          : ''),
    ),
  )
}
