import type { Region } from './case-file.ts'

/** Where the tenants are, and how the cluster gets there from the placement before. The home is always `us`. */
export interface Placement {
  /** The command that leads to this placement. Its dry run is compared with the cases. */
  readonly command?: string
  /** What is cut while the cases run: the streams between the databases, or all connections to `eu`. */
  readonly outage?: 'streams' | 'region'
  readonly ownerOf57: Region
  /** The regions that have a copy of all tenants. */
  readonly complete: readonly Region[]
  /** A statement and its outcome, which show that the proxy of `us` has noticed the placement. */
  readonly sign: readonly [sql: string, outcome: RegExp]
}

const COUNT = 'SELECT count(*) FROM accounts'
const MOVED = { ownerOf57: 'eu', complete: ['us', 'eu'] } as const
const RESTRICTED = { ownerOf57: 'eu', complete: ['eu'] } as const
const SEPARATED = { ownerOf57: 'eu', complete: [] } as const
const EU_IS_DOWN = ['SELECT FROM accounts WHERE tenant = 57', /owner-is-down/] as const

/** The cluster goes through the placements in this order. */
export const PLACEMENTS: Readonly<Record<string, Placement>> = {
  'us owns all tenants': { ownerOf57: 'us', complete: ['us', 'eu'], sign: [COUNT, /^us$/] },
  '57 moved to eu': { ...MOVED, command: 'tenant move shop/57 --to eu', sign: [COUNT, /^us$/] },
  '57 moved to eu, and the copies lag': { ...MOVED, outage: 'streams', sign: [COUNT, /copy-is-late/] },
  '57 moved to eu, which is down': { ...MOVED, outage: 'region', sign: EU_IS_DOWN },
  '57 restricted to eu': { ...RESTRICTED, command: 'tenant restrict shop/57 --to eu', sign: [COUNT, /^eu/] },
  '57 restricted to eu, which is down': { ...RESTRICTED, outage: 'region', sign: EU_IS_DOWN },
  '57 restricted to eu, and 2 to us': {
    ...SEPARATED,
    command: 'tenant restrict shop/2 --to us',
    sign: [COUNT, /no-complete-copy/],
  },
  '57 restricted to eu, which is down, and 2 to us': { ...SEPARATED, outage: 'region', sign: EU_IS_DOWN },
}
