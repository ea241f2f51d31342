import { answer, api } from '../api/client.ts'
import type { Schemas } from '../api/client.ts'
import { useQuery } from '../api/use-query.ts'
import type { QueryState } from '../api/use-query.ts'
import { overview } from './overview.ts'

/** Those on PostgreSQL. Without any, the console shows nothing about tenants. */
export const tenantKeyspaces = (): string[] =>
  overview.value?.keyspaces.filter(({ hasTenants }) => hasTenants).map(({ keyspace }) => keyspace) ?? []

/** Those that last, then the past ones, the newest first. */
export function useOutages(): QueryState<Schemas['Outage'][]> {
  const isWanted = tenantKeyspaces().length > 0
  return useQuery(
    async (signal) => (isWanted ? (await answer(api.GET('/v1/outages', { signal }))).outages : []),
    [isWanted],
    isWanted ? 2000 : undefined,
  )
}

/** Finds the outage that keeps the tenants of an owner from writing. */
export function useOutageOf(keyspace: string): (owner: string) => Schemas['Outage'] | undefined {
  const { data = [] } = useOutages()
  return (owner) => data.find((each) => each.ongoing && each.keyspace === keyspace && each.region === owner)
}
