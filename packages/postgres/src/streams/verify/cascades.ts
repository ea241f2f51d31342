import { setTimeout as delay } from 'node:timers/promises'
import { formatTenant } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { readStuck } from '../../stored/global/stuck-cascades.ts'

/** The action of a foreign key that is still due for rows of one tenant, after the delete of a global row. */
export interface OpenCascade {
  /** Null for a table without tenants. */
  readonly tenant: string | null
  readonly table: string
  readonly constraint: string
  /** The table of the deleted row. */
  readonly parent: string
  /** With the remedy. */
  readonly reason: string
}

const POLL_MS = 250
const DUE = `select distinct tenant::text, child as table, name as constraint, relation as parent
  from meridian.referrers(meridian.present_graves($1)) where acts and (tenant is null or meridian.owns(tenant)) order by 1, 2, 3`

/** Those of this database's tenants that its agent cannot finish, or has not finished after `msMax`. Later deletes do not count. */
export async function findOpenCascades(db: Database, msMax: number): Promise<OpenCascade[]> {
  const has = async (table: string): Promise<boolean> =>
    (await value(db, 'select to_regclass($1)', [table])) !== undefined
  if (!(await has('meridian.tombstone'))) return []
  const graves = await value<string>(db, 'select jsonb_agg(t)::text from meridian.tombstone t')
  if (graves === undefined) return []
  for (const deadline = performance.now() + msMax; ; await delay(POLL_MS)) {
    const due = await rows<Omit<OpenCascade, 'reason'>>(db, DUE, [graves])
    const told = Map.groupBy((await has('meridian.stuck_cascade')) ? await readStuck(db) : [], ({ tenant }) => tenant)
    if (performance.now() < deadline && due.some(({ tenant }) => !told.has(tenant))) continue
    return due.map((each) => {
      const who = each.tenant === null ? '' : `tenant ${formatTenant(each.tenant)}: `
      const late = `${who}the cascade has not ended in ${msMax} ms. See whether the agent runs: \`meridian status\``
      const known = told.get(each.tenant) ?? told.get(null)
      return { ...each, reason: known?.map(({ whole }) => whole).join('. Also, ') ?? late }
    })
  }
}
