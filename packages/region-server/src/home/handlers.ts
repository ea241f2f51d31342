import { knownRegion, planWorldOf } from '@meridian/global'
import type { GetHomeRequest, GetHomeResponse, MoveHomeRequest, MoveHomeResponse } from '@meridian/protocol'
import type { Call } from '@meridian/rpc'
import { EMPTY_KEY, homeTenant, invalidField, mayHold, STANDBYS_MAX } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { tenantKeyspace } from '../tenants/keyspace.ts'
import { standbyOf } from '../tenants/list-tenants.ts'
import { placeTenants } from '../tenants/place-tenants.ts'
import { regionsOf, standbysUnder } from '../tenants/placement.ts'
import { globalTablesOf, hasGlobalRows } from './database-tables.ts'
import { allowedDatabases, copyRemedy, regionsWithoutHome } from './home-copies.ts'

/** It needs no global tier: the home is that which this server knows. */
export async function getHome(
  server: ServerParts,
  request: GetHomeRequest,
  signal: AbortSignal,
): Promise<GetHomeResponse> {
  const { globalView, ownership, copies, nodesOf } = server
  const { keyspace } = tenantKeyspace(server, request.keyspace)
  const first = ownership.lookupLocal(keyspace, EMPTY_KEY)
  const { owner, rangeId, status } = first
  const [tables] = await Promise.all([globalTablesOf(server, first, signal), copies.refresh?.([first], signal)])
  const standbys = first.standbys.map((region) => standbyOf(server, first, region))
  const needsCopies = tables === undefined || hasGlobalRows(tables)
  const others = needsCopies
    ? [...globalView.regions.values()].filter(({ region }) => !regionsOf(first).includes(region))
    : []
  const wanting = new Set([...allowedDatabases(server, first), ...regionsWithoutHome(globalView.ranges.list(keyspace))])
  const withoutCopy = others
    .map(({ region }) => region)
    .filter((region) => wanting.has(region))
    .toSorted()
  const unheard = others.filter(({ region, servers }) => servers.length > 0 && nodesOf(region) === undefined)
  const trouble = status === 'vacant' ? undefined : copies.trouble?.(rangeId, owner)
  const problems = [
    status === 'vacant' && `its range is vacant: meridian range open ${keyspace}/`,
    tables === undefined && 'no database has reported its global tables',
    trouble !== undefined &&
      `${owner} is ${trouble.state === 'unknown' ? 'not known to work' : 'blocked'}: ${trouble.why}`,
    ...standbys.map(
      ({ region, state, reason }) =>
        state !== 'following' && `the copy in ${region} is ${state}${reason && `: ${reason}`}`,
    ),
    withoutCopy.length > 0 && `no copy of the global rows is in ${withoutCopy.join(', ')}. ${copyRemedy(first)}`,
    ...unheard.map(({ region }) => `it is not known whether ${region} has a database`),
  ].filter((text) => text !== false)
  return { owner, standbys, rangeId, status, tables, withoutCopy, problems }
}

export async function moveHome(server: ServerParts, request: MoveHomeRequest, call: Call): Promise<MoveHomeResponse> {
  const { keyspace, type } = tenantKeyspace(server, request.keyspace)
  if (request.to === '') throw invalidField('to', 'to: name the new home')
  const owner = knownRegion(server, request.to)
  const first = await server.ownership.lookup(keyspace, EMPTY_KEY, call.signal)
  const { illness } = planWorldOf(server)
  const lacking = allowedDatabases(server, first).filter((region) => !regionsOf(first).includes(region))
  // The job would wait for the first copy of a lost region.
  const added = lacking.filter((region) => mayHold(first, region) && illness(region) === undefined)
  const standbys = [...new Set([...standbysUnder(owner, first), first.owner, ...added])]
    .filter((region) => region !== owner)
    .slice(0, STANDBYS_MAX)
  const tenant = homeTenant(type)
  const order = { tenant, owner, standbys: standbys.length === 0 ? ['none'] : standbys, residency: [], line: 0 }
  const [answer, tables] = await Promise.all([
    placeTenants(server, { ...request, tenants: [order] }, call, { isHome: true }),
    globalTablesOf(server, first, call.signal),
  ])
  const left = lacking.filter((region) => region !== owner && !standbys.includes(region))
  if (left.length > 0)
    answer.warnings.push(`no copy of the global rows goes to ${left.join(', ')}: meridian home show ${keyspace}`)
  if (tables !== undefined && !hasGlobalRows(tables)) answer.warnings.push(`${keyspace} has no global rows yet`)
  return answer
}
