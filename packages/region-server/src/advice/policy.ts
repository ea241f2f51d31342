import type { AdvisedMove, AdviseTenantsResponse, ListTenantTaxResponse } from '@meridian/protocol'
import { USAGE_EVERY_MS } from '@meridian/tax'
import { formatMs } from '@meridian/topology'
import { advise } from './advise.ts'
import type { AdviceFacts, Room } from './advise.ts'
import { markOf, withMoves } from './followed.ts'
import type { Followed } from './followed.ts'
import { DAY_MS, gainsIn, gapObjection, lengthOf } from './gains.ts'
import type { Gain } from './gains.ts'

/** In measurements, which by default are 10 s apart: a minute, five minutes, an hour, two hours, a day. */
export const TIMES = { look: 6, recent: 30, budget: 360, counted: 720, long: 8640 }
/** Looks in a row at which a tenant must gain in the same region. */
const LOOKS_MIN = 15
/** A move must save both: this share of what the tenant loses, and this time for each transaction. */
const SAVED = { share: 1 / 3, ms: 10 }
/** Moves in a keyspace within `TIMES.budget`. */
const BUDGET = 100
/** What one job copies to a database whose room is not known. */
const UNKNOWN_ROOM_BYTES = 2 ** 30

/** One keyspace, as a server sees it now. */
export interface PolicyWorld {
  /** The time between two measurements. */
  readonly everyMs: number
  readonly wallMs: number
  readonly followed: Followed
  /** Those of the tenant's `demandRegions`. */
  readonly regionsOf: (tenant: string) => readonly string[]
  readonly taxes: (sinceMs: number) => Promise<ListTenantTaxResponse>
  readonly facts: () => Promise<AdviceFacts>
}

/** At how many looks in a row a tenant has gained in a region, by `pairOf`. */
export type Streaks = ReadonlyMap<string, number>

const pairOf = (tenant: string, region: string): string => `${region} ${tenant}`
const isMuch = ({ share, savingMs }: Gain): boolean => share >= SAVED.share && savingMs >= SAVED.ms
const recentMsOf = (everyMs: number): number => Math.min(DAY_MS, Math.max(2 * USAGE_EVERY_MS, TIMES.recent * everyMs))

/** The pairs of tenant and region that gain much in the last minutes. */
async function gainingNow({ taxes, everyMs }: PolicyWorld): Promise<{ tenant: string; region: string }[]> {
  const tax = await taxes(recentMsOf(everyMs))
  if (gapObjection(tax) !== undefined) return []
  const gainsOf = gainsIn(tax)
  return tax.tenants.flatMap((each) =>
    gainsOf(each)
      .filter(isMuch)
      .map(({ region }) => ({ tenant: each.tenant, region })),
  )
}

const budgetJobs = ({ followed, wallMs, everyMs }: PolicyWorld): Followed['jobs'] =>
  followed.jobs.filter((job) => job.wallMs > wallMs - TIMES.budget * everyMs)

const cautious = (room: Room): Room =>
  room.bytes === undefined ? { ...room, bytes: UNKNOWN_ROOM_BYTES, source: `assumed, because ${room.source}` } : room

/** @param lasting the pairs whose gain has lasted */
async function adviceFor(world: PolicyWorld, lasting: ReadonlySet<string>): Promise<AdviseTenantsResponse> {
  const { everyMs, regionsOf } = world
  const [tax, facts] = await Promise.all([world.taxes(Math.min(DAY_MS, TIMES.long * everyMs)), world.facts()])
  const left = new Set(world.followed.left)
  const limit = Math.max(
    0,
    budgetJobs(world).reduce((rest, { moves }) => rest - moves, BUDGET),
  )
  const lackingMs = Math.min(DAY_MS / 2, TIMES.counted * everyMs) - lengthOf(tax.window)
  const veto = (tenant: string, gain: Gain, better: readonly Gain[]): string | undefined => {
    if (!regionsOf(tenant).includes(gain.region)) return 'its policy does not let it move there by itself'
    // No waiting time could do this: clients may alternate more slowly than any. Nor does a tenant go half of the way back.
    const former = [...better, gain].find(({ region }) => left.has(markOf(tenant, region)))
    if (former !== undefined) return `it has left ${former.region} by itself, so only a person moves it back`
    if (!isMuch(gain)) return `it would save less than a third, or than ${formatMs(SAVED.ms)}`
    if (!lasting.has(pairOf(tenant, gain.region)))
      return `it would not have gained much in the last ${formatMs(recentMsOf(everyMs))}`
    if (lackingMs > 0) return `the counts are too young for another ${formatMs(lackingMs)}`
    return limit === 0 ? `the budget of ${BUDGET} moves in ${formatMs(TIMES.budget * everyMs)} is spent` : undefined
  }
  return advise(tax, { ...facts, rooms: facts.rooms.map(cautious) }, { limit, veto })
}

/** What the policy will do if the demand lasts. Any server can tell. */
export async function explainPolicy(world: PolicyWorld): Promise<AdviseTenantsResponse> {
  return adviceFor(world, new Set((await gainingNow(world)).map(({ tenant, region }) => pairOf(tenant, region))))
}

/**
 * One look at a keyspace. A server that forgets its streaks only moves tenants later.
 *
 * @returns the moves to begin, and the record that must be stored with them
 */
export async function look(
  world: PolicyWorld,
  before: Streaks,
): Promise<{ streaks: Streaks; moves: AdvisedMove[]; followed: Followed }> {
  const streaks = new Map<string, number>()
  for (const { tenant, region } of await gainingNow(world))
    if (world.regionsOf(tenant).includes(region))
      streaks.set(pairOf(tenant, region), (before.get(pairOf(tenant, region)) ?? 0) + 1)
  const lasting = new Set([...streaks].flatMap(([pair, looks]) => (looks >= LOOKS_MIN ? pair : [])))
  if (lasting.size === 0) return { streaks, moves: [], followed: world.followed }
  const { moves } = await adviceFor(world, lasting)
  // Whether it moves, fails or stays: it begins anew, so that the databases are not asked at every look.
  for (const pair of lasting) streaks.delete(pair)
  return { streaks, moves, followed: withMoves({ ...world.followed, jobs: budgetJobs(world) }, moves, world.wallMs) }
}
