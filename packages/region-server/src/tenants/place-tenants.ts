import { hash } from 'node:crypto'
import { asApplied, checkPermission, isRunning, toWireJob } from '@meridian/global'
import type { JobRecord, JobStep } from '@meridian/global'
import type { PlaceTenantsRequest, PlaceTenantsResponse, TenantPlacement } from '@meridian/protocol'
import type { Call } from '@meridian/rpc'
import {
  counted,
  cutText,
  EMPTY_KEY,
  formatTenant,
  invalidField,
  jobInputKey,
  LAST_PLACEMENT_KEY,
  MeridianError,
  TENANT_ORDERS_MAX,
} from '@meridian/topology'
import type { Key, KeyspaceName, OperationId, RangeDescriptor } from '@meridian/topology'
import { checkHomeCopies } from '../home/home-copies.ts'
import type { Outcome } from '../home/home-copies.ts'
import { breakageOf } from '../home/mixed-writes.ts'
import { askedBy } from '../jobs/job-request.ts'
import type { ServerParts } from '../server-parts.ts'
import { askOwners } from './ask-owners.ts'
import { encodeGoals, readGoals } from './goals.ts'
import type { Goal } from './goals.ts'
import { tenantKeyspace } from './keyspace.ts'
import type { TenantKeyspace } from './keyspace.ts'
import { PLACE_TENANTS } from './place-job.ts'
import { sameList, samePlacement } from './placement.ts'
import type { Placement } from './placement.ts'
import { isWithin, withRuns } from './next-step.ts'
import { inRunningJob, obstaclesTo, permissionsFor, planGoals } from './plan.ts'

const LISTED_MAX = 1000
const NAMED_MAX = 3
const SUBJECT_CHARS_MAX = 200

interface PlaceOptions extends Pick<JobStep, 'guards' | 'operations'> {
  /** The only order is that for the global rows. */
  readonly isHome?: boolean
}

/** Checks all orders, and begins their job. `guards` and `operations` join its first commit. */
export async function placeTenants(
  server: ServerParts,
  request: PlaceTenantsRequest,
  { caller, signal }: Call,
  { isHome = false, guards = [], operations = [] }: PlaceOptions = {},
): Promise<PlaceTenantsResponse> {
  const { globalView, ownership } = server
  const { tenants, validateOnly } = request
  if (tenants.length === 0) throw invalidField('tenants', 'no tenant is named')
  if (tenants.length > TENANT_ORDERS_MAX)
    throw new MeridianError('REQUEST_TOO_LARGE', `${tenants.length} tenants; a job takes at most ${TENANT_ORDERS_MAX}`)
  const asked = validateOnly ? undefined : askedBy(request, caller)
  await ownership.catchUp(signal)
  const { keyspace, type } = tenantKeyspace(server, request.keyspace)
  const digest = hash(
    'sha256',
    // The standbys of the home are chosen anew for a repeated request.
    JSON.stringify([
      keyspace,
      tenants.map((each) => [each.tenant, each.owner, isHome || each.standbys, each.residency]),
    ]),
  ).slice(0, 16)
  const known = asked && globalView.jobs.get(asked.operation)
  if (known?.order['digest'] === digest)
    return { operation: toWireJob(known), changed: 0, changes: [], obstacles: [], warnings: [], mixedWrites: [] }
  if (known !== undefined)
    throw new MeridianError('OPERATION_REUSED', `operation id ${known.operation} was used before for another operation`)

  server.bounds.checkCanCut(keyspace)
  const checked = new Set(runningJobs(server, keyspace).map(({ operation }) => operation))
  const goals = planGoals(server, { keyspace, type }, tenants, await busyTenants(server, checked, signal), isHome)
  const changing = goals.filter(({ from, to }) => !samePlacement(from, to))
  server.bounds.checkCanCut(
    keyspace,
    withRuns(changing).flatMap(({ run }) => [run.start, run.end]),
  )
  const rangeOf = (key: Key) => ownership.lookupLocal(keyspace, key)
  for (const permission of permissionsFor(changing, rangeOf)) checkPermission(globalView.access, caller, permission)
  await checkHomeCopies(
    server,
    rangeOf(EMPTY_KEY),
    outcomeOf(globalView.ranges.list(keyspace), changing, rangeOf),
    signal,
  )
  const value = encodeGoals(type, goals)
  if (validateOnly) await server.copies.refresh?.([...new Set(changing.map(({ key }) => rangeOf(key)))], signal)
  const obstacles = obstaclesTo(server, keyspace, changing)
  const [empty, { warnings, ...mixed }] = await Promise.all([
    isHome ? [] : withoutRows(server, { keyspace, type }, goals, signal),
    breakageOf(server, { keyspace, type }, changing, signal),
  ])
  const answer = {
    ...described(changing),
    ...mixed,
    operation: undefined,
    obstacles: obstacles.map(({ text }) => text),
  }
  answer.warnings.push(...empty, ...warnings)
  if (asked === undefined || goals.length === 0) return answer

  const blocking = obstacles.find(({ blocks }) => blocks)
  if (blocking !== undefined) throw new MeridianError('RANGE_BUSY', blocking.text)
  const purge = String(tenants.some(({ residency }) => residency.length > 0 && !sameList(residency, ['none'])))
  const wanted = {
    ...asked,
    kind: PLACE_TENANTS,
    order: { keyspace, digest, purge },
    subject: isHome ? `place the home of ${keyspace} in ${goals[0]?.to.owner}` : subjectOf(keyspace, goals),
  }
  const first = (): JobStep | JobRecord =>
    runningJobs(server, keyspace).find(({ operation }) => !checked.has(operation)) ?? {
      phase: 'move',
      guards: [asApplied(globalView, LAST_PLACEMENT_KEY), ...guards],
      operations: [
        ...operations,
        { kind: 'put', key: jobInputKey(asked.operation), value },
        { kind: 'put', key: LAST_PLACEMENT_KEY, value: Buffer.from(JSON.stringify({ job: asked.operation })) },
      ],
    }
  for (;;) {
    const job = await server.jobs.begin(wanted, first, signal)
    if (job.operation === asked.operation) return { ...answer, operation: toWireJob(job), obstacles: [] }
    // That job has begun since the plan was made.
    const busy = await busyTenants(server, [job.operation], signal)
    const shared = goals.find(({ key }) => busy.has(key))
    if (shared !== undefined) throw inRunningJob(keyspace, shared.tenant, job.operation)
    checked.add(job.operation)
  }
}

function outcomeOf(
  ranges: readonly RangeDescriptor[],
  goals: readonly Goal[],
  rangeOf: (key: Key) => RangeDescriptor,
): Outcome {
  const whole = new Set(
    withRuns(goals).flatMap(({ key, run }) => (isWithin(rangeOf(key), run) ? rangeOf(key).start : [])),
  )
  const home = goals.find(({ start }) => start === EMPTY_KEY)
  return {
    home: home?.to,
    changes: goals.filter((goal) => goal !== home),
    staying: () => ranges.filter(({ start }) => !whole.has(start)),
  }
}

export const runningJobs = ({ globalView }: ServerParts, keyspace: KeyspaceName): JobRecord[] =>
  [...globalView.jobs.values()].filter(
    (job) => isRunning(job) && job.kind === PLACE_TENANTS && job.order['keyspace'] === keyspace,
  )

export async function busyTenants(
  { globalStore }: ServerParts,
  jobs: Iterable<OperationId>,
  signal: AbortSignal,
): Promise<Map<Key, OperationId>> {
  const busy = new Map<Key, OperationId>()
  for (const job of jobs) for (const { key } of (await readGoals(globalStore, job, signal)) ?? []) busy.set(key, job)
  return busy
}

/** A tenant may be placed before its first row, but more often its name is misspelled. */
async function withoutRows(
  server: ServerParts,
  of: TenantKeyspace,
  goals: readonly Goal[],
  signal: AbortSignal,
): Promise<string[]> {
  const spans = goals.map(({ key, start, end }) => ({ ...server.ownership.lookupLocal(of.keyspace, key), start, end }))
  const { found } = await askOwners(server, of, spans, { limit: goals.length, namesOnly: true }, signal)
  const known = new Set(found.map(({ key }) => key))
  const empty = goals.filter(({ key }) => !known.has(key)).map(({ tenant }) => formatTenant(tenant))
  const named = `${empty.slice(0, NAMED_MAX).join(', ')}${empty.length > NAMED_MAX ? ', ...' : ''}`
  return empty.length === 0 ? [] : [`${counted(empty.length, 'tenant')} without rows: ${named}. Check the spelling`]
}

const toWire = ({ owner, standbys, residency = [] }: Placement): TenantPlacement => ({
  owner,
  standbys: [...standbys],
  residency: [...residency],
})

function described(goals: readonly Goal[]): Pick<PlaceTenantsResponse, 'changed' | 'changes' | 'warnings'> {
  const alone = goals.filter(({ to }) => to.standbys.length === 0).length
  return {
    changed: goals.length,
    changes: goals.slice(0, LISTED_MAX).map(({ tenant, from, to }) => ({ tenant, from: toWire(from), to: toWire(to) })),
    warnings: alone === 0 ? [] : [`${counted(alone, 'tenant')} without a standby: unavailable while the owner is lost`],
  }
}

function subjectOf(keyspace: KeyspaceName, goals: readonly Goal[]): string {
  const [first] = goals
  const who =
    first && goals.length === 1
      ? `${keyspace}/${formatTenant(first.tenant)}`
      : `${counted(goals.length, 'tenant')} of ${keyspace}`
  return cutText(`place ${who} in ${[...new Set(goals.map(({ to }) => to.owner))].join(', ')}`, SUBJECT_CHARS_MAX)
}
