import { z } from 'zod'
import {
  byteSizeField,
  hostNameField,
  poolField,
  postgresUrlField,
  proxyField,
  regionIdField,
} from './config-fields.ts'
import { DATABASES_MAX } from './ports.ts'
import { agentName, proxyIdOn, proxyMachines } from './render/postgres-places.ts'
import type { TopologyRegion } from './topology.ts'
import type { Problem } from './yaml-document.ts'

const ID_CHARS_MAX = 32

/** `postgres` of a region. */
export const postgresField = z
  .array(
    z.strictObject({
      pool: poolField,
      url: postgresUrlField,
      agent: z
        .union([hostNameField, z.array(hostNameField).min(1).max(2)], { error: 'must be a host, or a list of two' })
        .optional(),
      proxies: z.array(hostNameField).optional(),
      proxy: proxyField.optional(),
      synchronousStandby: regionIdField.optional(),
      strict: z.boolean().optional(),
      slotBytesMax: byteSizeField.optional(),
    }),
  )
  .min(1)
  .max(DATABASES_MAX)

/** What is wrong with the databases of these regions. */
export function postgresProblems(regions: readonly TopologyRegion[]): Problem[] {
  return regions.flatMap((region, at) =>
    (region.postgres ?? []).flatMap((database, index) => {
      const { pool, proxies = [], synchronousStandby: standby } = database
      const agent = [database.agent ?? []].flat()
      const found: Problem[] = []
      const refuse = (key: string, message: string): void =>
        void found.push({ path: ['regions', at, 'postgres', index, key], message })
      const has = ({ postgres = [] }: TopologyRegion): boolean => postgres.some((each) => each.pool === pool)
      if (region.witness) refuse('pool', 'a witness has no databases')
      if (region.postgres?.findIndex((each) => each.pool === pool) !== index)
        refuse('pool', `${pool} is listed twice: a node pool has one database in a region`)
      for (const [key, names] of Object.entries({ agent, proxies })) {
        for (const name of names.filter((each) => !region.hosts.some((host) => host.name === each)))
          refuse(key, `${name} is not in the hosts of ${region.id}`)
      }
      if (new Set(agent).size < agent.length)
        refuse('agent', `${agent[0]} is listed twice: the second agent needs another host`)
      const names = [
        agentName(region.id, pool),
        ...proxyMachines(region, database).map((machine) => proxyIdOn(region, machine, pool)),
      ]
      const long = names.find((name) => name.length > ID_CHARS_MAX)
      if (long !== undefined) refuse('pool', `the process name ${long} is longer than ${ID_CHARS_MAX} characters`)
      if (standby !== undefined && !regions.some((each) => each !== region && each.id === standby && has(each)))
        refuse('synchronousStandby', `${standby} is not another region with a database of node pool ${pool}`)
      if (database.strict === true && standby === undefined) refuse('strict', 'it needs a synchronousStandby')
      return found
    }),
  )
}
