import type { Holding } from '@meridian/protocol'
import { EVERY_KEY, isMeridianError, keyBytes } from '@meridian/topology'
import type { Key, KeyRange } from '@meridian/topology'
import { rows } from '../connection.ts'
import type { Database } from '../connection.ts'
import { readInstallation } from '../install/installation.ts'
import { keyOfTenant } from '../keys.ts'
import type { AgentRun } from './agent-run.ts'
import { overlapping } from './state.ts'

/** A quarantine with more tenants counts for all keys. */
const TENANTS_MAX = 10_000

/** The keys of which this database has rows or lost transactions. Adopted rows count before their range is opened. */
export async function holdingsOf(run: AgentRun): Promise<Holding[]> {
  const { local, duties } = await run.read(false)
  const holding = (kind: string, { start, end }: KeyRange): Holding => ({
    keyspace: local.keyspace,
    start: Buffer.from(keyBytes(start)),
    end: Buffer.from(keyBytes(end)),
    kind,
  })
  const kept = [...local.copies, ...local.unclaimed].map((keys) =>
    holding(overlapping(duties, keys).length > 0 ? 'replica' : 'leftover', keys),
  )
  const lost = await run.session.forSteps.use(quarantinedKeys)
  return [...kept, ...lost.map((keys) => holding('quarantine', keys))]
}

/** A list of lost transactions outlasts its shard, so only its rows tell whose they are. */
async function quarantinedKeys(db: Database): Promise<KeyRange[]> {
  const tenants = await rows<{ tenant: string | null }>(
    db,
    `select distinct change ->> 'tenant' as tenant
     from meridian.lost, json_array_elements(document::json -> 'changes') change limit $1`,
    [TENANTS_MAX + 1],
  )
  if (tenants.length > TENANTS_MAX) return [EVERY_KEY]
  const { keyType } = await readInstallation(db)
  return tenants.map(({ tenant }) => {
    if (tenant === null) return EVERY_KEY
    try {
      const start = keyOfTenant(keyType, tenant)
      return { start, end: `${start}\0` as Key }
    } catch (error) {
      if (isMeridianError(error)) return EVERY_KEY
      throw error
    }
  })
}
