import { knownRegion } from '@meridian/global'
import type {
  AdviseTenantsRequest,
  AdviseTenantsResponse,
  GetMoveSavingRequest,
  GetMoveSavingResponse,
} from '@meridian/protocol'
import { costModel, sumOfFlows } from '@meridian/tax'
import { invalidField, parseByteSize, quoted, TENANT_ORDERS_MAX } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { taxWorld } from '../tenant-tax/tax-world.ts'
import { getTenantTax, getTraffic, tenantTaxes } from '../tenant-tax/tenant-taxes.ts'
import { tenantKeyspace } from '../tenants/keyspace.ts'
import { advise } from './advise.ts'
import type { Room } from './advise.ts'
import { adviceFacts } from './facts.ts'
import { policyWorld } from './follow-demand.ts'
import { DAY_MS } from './gains.ts'
import { lastMoveIn, savingOf } from './move-saving.ts'
import { explainPolicy } from './policy.ts'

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
  const [tax, facts] = await Promise.all([tenantTaxes(server, request, signal), adviceFacts(server, of, signal)])
  const rooms = facts.rooms.map((room) => given.findLast(({ region }) => region === room.region) ?? room)
  const counts = request.ignoreGaps ? { ...tax, unknown: [] } : tax
  return {
    ...(await advise(counts, { ...facts, rooms }, { limit: request.limit || TENANT_ORDERS_MAX })),
    unknown: tax.unknown,
  }
}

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
  const [world, { traffic }] = await Promise.all([taxWorld(server, keyspace, signal), getTraffic(server, day, signal)])
  // Its flows since the move would count as those of its neighbours in a pool.
  const others = traffic.map(({ clientRegion, owner, usage }) => {
    const own = sumOfFlows(move.after.filter((flow) => flow.clientRegion === clientRegion && flow.owner === owner))
    return { clientRegion, owner, usage: usage && { ...usage, tenantChanges: usage.tenantChanges - own.tenantChanges } }
  })
  return { move: savingOf(move, costModel(world, others)), unknown }
}
