import { knownRegion } from '@meridian/global'
import type {
  AdviseTenantsRequest,
  AdviseTenantsResponse,
  GetMoveSavingRequest,
  GetMoveSavingResponse,
} from '@meridian/protocol'
import { costModel } from '@meridian/tax'
import { invalidField, parseByteSize, quoted, TENANT_ORDERS_MAX } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { taxWorld } from '../tenant-tax/tax-world.ts'
import { getTenantTax, tenantTaxes } from '../tenant-tax/tenant-taxes.ts'
import { tenantKeyspace } from '../tenants/keyspace.ts'
import type { TenantKeyspace } from '../tenants/keyspace.ts'
import { advise } from './advise.ts'
import type { AdviceFacts, Room } from './advise.ts'
import { adviseBalance } from './balance.ts'
import { balanceGroups } from './balance-groups.ts'
import { adviceFacts } from './facts.ts'
import { policyWorld } from './follow-demand.ts'
import { DAY_MS } from './gains.ts'
import { lastMoveIn, savingOf } from './move-saving.ts'
import { explainPolicy } from './policy.ts'
import { weighByLoad, weighBySize } from './weights.ts'

/** @param everyMs the time between two measurements of the policy */
export async function adviseTenants(
  server: ServerParts,
  request: AdviseTenantsRequest,
  everyMs: number,
  signal: AbortSignal,
): Promise<AdviseTenantsResponse> {
  const of = tenantKeyspace(server, request.keyspace)
  if (request.byPolicy) {
    if (everyMs === Infinity) throw invalidField('byPolicy', 'no policy runs, because timing.measureEvery is "never"')
    return explainPolicy(await policyWorld(server, of.keyspace, everyMs, signal))
  }
  if (request.limit > TENANT_ORDERS_MAX) throw invalidField('limit', `limit: at most ${TENANT_ORDERS_MAX}`)
  const given = request.room.map((text) => givenRoom(server, text))
  if (request.balance) return balanceTenants(server, of, request, given, signal)
  if (request.among) throw invalidField('among', 'among: only with balance')
  const [tax, facts] = await Promise.all([tenantTaxes(server, request, signal), adviceFacts(server, of, signal)])
  const counts = request.ignoreGaps ? { ...tax, unknown: [] } : tax
  return {
    ...(await advise(counts, withRooms(facts, given), { limit: request.limit || TENANT_ORDERS_MAX })),
    unknown: tax.unknown,
  }
}

async function balanceTenants(
  server: ServerParts,
  of: TenantKeyspace,
  request: AdviseTenantsRequest,
  given: readonly Room[],
  signal: AbortSignal,
): Promise<AdviseTenantsResponse> {
  const { balance: by, ignoreGaps, limit } = request
  if (by !== 'size' && by !== 'load') throw invalidField('balance', 'balance: size or load')
  const { groups, crossesSites } = balanceGroups(server, of.keyspace, request.among ? request.among.split(',') : [])
  const [tax, facts] = await Promise.all([
    by === 'load' ? tenantTaxes(server, request, signal) : undefined,
    adviceFacts(server, of, signal),
  ])
  const weights = await (tax === undefined
    ? weighBySize(server, of, groups.flat(), signal)
    : weighByLoad(ignoreGaps ? { ...tax, unknown: [] } : tax, groups.flat(), facts.sizesOf))
  const common = { window: tax?.window, unknown: tax?.unknown ?? [], stays: [], staying: 0 }
  if (typeof weights === 'string')
    return { ...common, moves: [], rooms: [], warnings: [], withheld: weights, balance: { by, groups: [] } }
  const { groups: outcomes, ...advice } = adviseBalance(
    groups,
    weights,
    withRooms(facts, given),
    limit || TENANT_ORDERS_MAX,
  )
  if (crossesSites && advice.moves.length > 0)
    advice.warnings.push('these databases are at different sites, and the plan does not weigh the distance to clients')
  return { ...common, ...advice, withheld: '', balance: { by, groups: outcomes } }
}

const withRooms = (facts: AdviceFacts, given: readonly Room[]): AdviceFacts => ({
  ...facts,
  rooms: facts.rooms.map((room) => given.findLast(({ region }) => region === room.region) ?? room),
})

function givenRoom(server: ServerParts, text: string): Room {
  const [, region = '', size = ''] = /^([^=]+)=(.*)$/.exec(text) ?? []
  const bytes = size === '0' ? 0 : parseByteSize(size)
  if (bytes === undefined) throw invalidField('room', `room: ${quoted(text)} is not like eu-west=50GiB`)
  return { region: knownRegion(server, region), bytes, source: 'given' }
}

export async function getMoveSaving(
  server: ServerParts,
  request: GetMoveSavingRequest,
  signal: AbortSignal,
): Promise<GetMoveSavingResponse> {
  const { keyspace } = tenantKeyspace(server, request.keyspace)
  const day = { ...request, sinceMs: DAY_MS }
  const { tenant, points, unknown } = await getTenantTax(server, day, signal)
  const move = tenant && lastMoveIn(points, tenant.owner)
  if (move === undefined) return { move, unknown }
  const world = await taxWorld(server, keyspace, signal)
  return { move: savingOf(move, costModel(world)), unknown }
}
