import type { SqlLane } from '@meridian/history'
import type { RegionProxy } from '../proxies.ts'
import { COUNTER } from './statements.ts'

/** What a lane has in place of a region, if its rows are not those of one region's tenant. */
export const RANGES = { global: 'global rows', restricted: 'restricted tenant', all: 'all tenants' } as const

/** At this rate of the workload, three regions have the intervals below. */
const USUAL = { rate: 27, clients: 3 }

export interface Lane extends SqlLane {
  /** Empty if it has none. */
  readonly tenant: string
  /** The row of a counter or register. */
  readonly subject: string
  readonly everyMs: number
}

export const laneName = ({ operation, region, range }: SqlLane): string => `${operation} in ${region} for ${range}`

interface LaneOrder {
  readonly proxies: readonly RegionProxy[]
  readonly clients: readonly RegionProxy[]
  readonly restricted: string | undefined
  readonly allowsMixed: boolean
  readonly rate: number
}

/**
 * What each region's client does. Most writes go both to the region's own tenant and to that of the next region, each in its
 * own session. So an outage of one does not hide how the other fares, and a lost region's tenant keeps a writer.
 */
export function planLanes({ proxies, clients, restricted, allowsMixed, rate }: LaneOrder): Lane[] {
  const scale = (USUAL.rate / rate) * (clients.length / USUAL.clients)
  const after = (all: readonly RegionProxy[], own: RegionProxy): RegionProxy =>
    all[(all.indexOf(own) + 1) % all.length] ?? own
  const rowsOf = ({ region, tenant }: RegionProxy) => ({ range: region, tenant })
  const written = (client: RegionProxy) => [...new Set([client, after(proxies, client)])].map(rowsOf)
  const global = { range: RANGES.global, tenant: '' }
  return clients.flatMap((client) => {
    const lanes = (
      operation: Lane['operation'],
      seconds: number,
      targets: readonly Pick<Lane, 'range' | 'tenant'>[],
      subject = '',
    ): Lane[] =>
      targets.map((rows) => ({ operation, region: client.region, ...rows, subject, everyMs: seconds * 1000 * scale }))
    const watched = after(clients, client)
    return [
      ...lanes('insert', 1, [rowsOf(client)]),
      ...lanes('routed-insert', 2, written(client)),
      ...lanes('unique', 3, written(client)),
      ...lanes('mixed', 3, allowsMixed ? written(client) : []),
      ...lanes('global', 2, [global]),
      // The second region is not the first home, so its counter and its lock are in different databases.
      ...lanes('counter', 6, [global, rowsOf(proxies[1] ?? client)], COUNTER),
      ...lanes('register', 3, written(client), registerOf(client.region)),
      ...lanes('register-read', 3, written(watched), registerOf(watched.region)),
      ...lanes('restricted', 3, restricted === undefined ? [] : [{ range: RANGES.restricted, tenant: restricted }]),
      ...lanes('sum', 3, [{ range: RANGES.all, tenant: '' }]),
    ]
  })
}

/** The name of the register that this region writes. */
const registerOf = (region: string): string => `register of ${region}`
