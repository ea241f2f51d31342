// Serves the API call behind `meridian tenant move`, in a region server. An order names a tenant and its wanted placement: the
// owner region, the standby regions, and the residency rule (the regions that may store it). A checked order becomes a goal,
// with the placement before and after. This file checks the orders, previews their effects, and stores a job, which
// place-job.ts carries out. A dry run (`validateOnly`) ends after the preview. The same call moves the home, the region that
// writes global rows such as users.
//
// A keyspace is the tenants of one database, and a key is a tenant in encoded form. Placements are stored for ranges of keys,
// and the first range (at `EMPTY_KEY`) has the global rows. `globalView` is this server's copy of the global tier, and the
// `...Parts` types name the parts of the server that a function uses. `giveWay` lets the event loop run between passes over
// many goals.
import { hash } from 'node:crypto'
import { asApplied, checkPermission, isRunning, toWireJob } from '@meridian/global'
import type { JobRecord, JobStep } from '@meridian/global'
import type { PlaceTenantsRequest, PlaceTenantsResponse, TenantOrder, TenantPlacement } from '@meridian/protocol'
import type { Call } from '@meridian/rpc'
import {
  counted,
  cutText,
  EMPTY_KEY,
  formatTenant,
  invalidField,
  isAtOneSite,
  jobInputKey,
  LAST_PLACEMENT_KEY,
  MeridianError,
  sitesOf,
  TENANT_ORDERS_MAX,
} from '@meridian/topology'
import type { Key, KeyspaceName, OperationId, RangeDescriptor, RegionId, SiteOf } from '@meridian/topology'
import { claimCosts } from '../home/claim-costs.ts'
import { checkHomeCopies } from '../home/home-copies.ts'
import type { Outcome } from '../home/home-copies.ts'
import { breakageOf } from '../home/mixed-writes.ts'
import type { CountParts } from '../home/mixed-writes.ts'
import { askedBy } from '../jobs/job-request.ts'
import { obstacleToRules } from '../residency/exposures.ts'
import type { ExposureParts } from '../residency/exposures.ts'
import { previewGlobalRows } from '../residency/global-references.ts'
import type { ServerParts } from '../server-parts.ts'
import { brokenBy, refusalOf } from '../statements/broken-statements.ts'
import type { StatementParts } from '../statements/broken-statements.ts'
import { askOwners } from './ask-owners.ts'
import type { AskParts } from './ask-owners.ts'
import { encodeGoals, readGoals } from './goals.ts'
import type { Goal } from './goals.ts'
import { flatMapInTurns, giveWay } from '../in-turns.ts'
import { tenantKeyspace } from './keyspace.ts'
import type { TenantKeyspace } from './keyspace.ts'
import { PLACE_TENANTS } from './place-job.ts'
import { sameList, samePlacement } from './placement.ts'
import type { Placement } from './placement.ts'
import { isWithin, withRuns } from './next-step.ts'
import { inRunningJob, obstaclesTo, permissionsFor, planGoals } from './plan.ts'
import type { GoalParts } from './plan.ts'

const LISTED_MAX = 1000
const NAMED_MAX = 3
const SUBJECT_CHARS_MAX = 200

interface PlaceOptions extends Pick<JobStep, 'guards' | 'operations'> {
  /** The request moves the home: its only order is that for the global rows. */
  readonly isHome?: boolean
  /** A policy has made the request, and no operator. */
  readonly isAutomatic?: boolean
}

type CheckParts = GoalParts & AskParts & Pick<ServerParts, 'bounds' | 'globalStore'>
type PreviewParts = GoalParts & CountParts & StatementParts & Pick<ServerParts, 'copies'>
type BeginParts = Pick<ServerParts, 'globalStore' | 'globalView' | 'jobs'>

/** Orders that have passed all checks. */
interface Checked extends TenantKeyspace {
  readonly goals: readonly Goal[]
  /** The goals that are not met yet. */
  readonly changing: readonly Goal[]
  readonly outcome: Outcome
  /** The goals, as the job stores them. */
  readonly input: ReturnType<typeof encodeGoals>
  /** The running jobs that are known to have none of these tenants. */
  readonly otherJobs: Set<OperationId>
}

/**
 * Checks all orders, tells what they change, and begins their job. The caller's `guards` (conditions) and `operations` (writes)
 * become part of the etcd transaction that stores the job.
 */
export async function placeTenants(
  server: CheckParts & PreviewParts & BeginParts & ExposureParts,
  request: PlaceTenantsRequest,
  call: Call,
  { isHome = false, isAutomatic = false, ...joined }: PlaceOptions = {},
): Promise<PlaceTenantsResponse> {
  const { tenants, validateOnly } = request
  if (tenants.length === 0) throw invalidField('tenants', 'no tenant is named')
  if (tenants.length > TENANT_ORDERS_MAX)
    throw new MeridianError('REQUEST_TOO_LARGE', `${tenants.length} tenants; a job takes at most ${TENANT_ORDERS_MAX}`)
  // `asked` has the job's operation id, reason and requester. A dry run has none.
  const asked = validateOnly ? undefined : askedBy(request, call.caller)
  // Wait until `globalView` has all that the global tier has committed so far.
  await server.ownership.catchUp(call.signal)
  const { keyspace, type } = tenantKeyspace(server, request.keyspace)
  // The digest recognizes a repeated request. It leaves out the standbys of the home, which are chosen anew each time.
  const orders = tenants.map((each) => [each.tenant, each.owner, isHome || each.standbys, each.residency])
  const digest = hash('sha256', JSON.stringify([keyspace, orders])).slice(0, 16)
  const known = asked && server.globalView.jobs.get(asked.operation)
  if (known?.order['digest'] === digest)
    return {
      operation: toWireJob(known),
      changed: 0,
      changes: [],
      obstacles: [],
      warnings: [],
      mixedWrites: [],
      brokenStatements: [],
      riskyStatements: [],
      forwardedStatements: [],
      waitingStatements: [],
      advice: [],
    }
  if (known !== undefined)
    throw new MeridianError('OPERATION_REUSED', `operation id ${known.operation} was used before for another operation`)

  const checked = await check(server, { keyspace, type }, tenants, isHome, call)
  const { obstacles, ...answer } = await preview(server, checked, { isHome, validateOnly }, call.signal)
  const { goals } = checked
  // Nobody reads the warnings of an automatic move, so it takes no risk.
  const broken = isAutomatic ? [...answer.brokenStatements, ...answer.riskyStatements] : answer.brokenStatements
  // A move that would make statements of real traffic fail, or frequent ones wait, is refused unless it is forced.
  const refusal = request.force === true ? undefined : refusalOf(broken, answer.waitingStatements)
  const unconfirmed = await obstacleToRules(server, keyspace, narrowedRules(checked.changing), call.signal)
  // A dry run, or a request without goals, begins no job. It only reports what would stand in the way.
  if (asked === undefined || goals.length === 0) {
    const texts = [
      ...(unconfirmed ? [unconfirmed] : []),
      ...(refusal ? [refusal.summary] : []),
      ...obstacles.map(({ text }) => text),
    ]
    return { ...answer, operation: undefined, obstacles: texts }
  }

  if (unconfirmed !== undefined) throw new MeridianError('RESIDENCY_VIOLATION', unconfirmed)
  // An obstacle without `blocks` would only stall the job, which may begin all the same.
  const blocking = obstacles.find(({ blocks }) => blocks)
  if (blocking !== undefined) throw new MeridianError('RANGE_BUSY', blocking.text)
  if (refusal !== undefined) throw refusal.error
  // With a residency rule, the job has a last phase, `purge`, for the rows that remain in other regions. The value `none` removes
  // a rule. A job's `order` holds only strings.
  const purge = String(tenants.some(({ residency }) => residency.length > 0 && !sameList(residency, ['none'])))
  const subject = isHome ? `place the home of ${keyspace} in ${goals[0]?.to.owner}` : subjectOf(keyspace, goals)
  const wanted = { ...asked, kind: PLACE_TENANTS, order: { keyspace, digest, purge }, subject }
  return { ...answer, operation: toWireJob(await begin(server, checked, wanted, joined, call.signal)), obstacles: [] }
}

/**
 * Turns the orders into goals, and checks them.
 *
 * @throws MeridianError if an order is wrong, is not permitted, or would leave a region with tenants but without the global
 *   rows
 */
async function check(
  server: CheckParts,
  { keyspace, type }: TenantKeyspace,
  orders: readonly TenantOrder[],
  isHome: boolean,
  { caller, signal }: Call,
): Promise<Checked> {
  const { bounds, globalView, ownership } = server
  // This fails if the keyspace is unknown, or the cluster cannot split its ranges. With keys, it also checks the limit on ranges.
  bounds.checkCanCut(keyspace)
  const otherJobs = new Set(runningJobs(server, keyspace).map(({ operation }) => operation))
  const goals = await planGoals(
    server,
    { keyspace, type },
    orders,
    await busyTenants(server, otherJobs, signal),
    isHome,
  )
  const changing = goals.filter(({ from, to }) => !samePlacement(from, to))
  // Adjacent tenants with the same goal (a run) move as one range, which must be cut out of its present range at both ends.
  const cuts = withRuns(changing).flatMap(({ run }) => [run.start, run.end])
  bounds.checkCanCut(keyspace, cuts)
  await giveWay(goals)
  const rangeOf = (key: Key) => ownership.lookupLocal(keyspace, key)
  for (const permission of permissionsFor(changing, rangeOf)) checkPermission(globalView.access, caller, permission)
  await giveWay(goals)
  const outcome = outcomeOf(globalView.ranges.list(keyspace), changing, rangeOf)
  await checkHomeCopies(server, rangeOf(EMPTY_KEY), outcome, signal)
  await giveWay(goals)
  return { keyspace, type, goals, changing, outcome, input: encodeGoals(type, goals), otherJobs }
}

/**
 * Describes what would change, and what stands in the way now (`obstacles`). It also asks the databases, in parallel, about:
 * - `empty`: tenants without rows.
 * - `mixed`: transactions that write both a tenant and global rows, and would be refused or need a two-phase commit.
 * - `statements`: statements of real traffic that would be refused, or forwarded to another region.
 * - `globalRows` and `claims`: global rows that would reveal a tenant outside the regions of its residency rule. A claim
 *   is a global row with the hash of a unique value.
 * - `costs`: writes that would begin to wait for the home, in order to store their claims.
 */
async function preview(
  server: PreviewParts,
  checked: Checked,
  { isHome, validateOnly }: { readonly isHome: boolean; readonly validateOnly: boolean },
  signal: AbortSignal,
) {
  const { keyspace, goals, changing } = checked
  const rangeOf = ({ key }: Goal) => server.ownership.lookupLocal(keyspace, key)
  // Ask the databases anew for the lag and the troubles of these ranges' standbys, so that a dry run reports the present state.
  if (validateOnly) await server.copies.refresh?.([...new Set(changing.map(rangeOf))], signal)
  await giveWay(goals)
  const obstacles = obstaclesTo(server, keyspace, changing)
  await giveWay(goals)
  const restricted = isHome ? [] : await restrictedRanges(server, keyspace, goals)
  const breakage = breakageOf(server, checked, changing, signal)
  const leaving = previewGlobalRows(server, restricted, signal)
  const directory = leaving.then((found) => found.directory?.tables.map(({ table }) => table) ?? [])
  // `canCommitMixed` is no part of the response. Only `brokenBy` needs it, and gets it through `breakage`.
  const [empty, { canCommitMixed: _, ...mixed }, broken, globalRows, costs] = await Promise.all([
    isHome ? [] : withoutRows(server, checked, goals, signal),
    breakage,
    brokenBy(server, keyspace, checked.outcome, breakage, directory, signal),
    leaving,
    validateOnly ? claimCosts(server, server.ownership.lookupLocal(keyspace, EMPTY_KEY), checked.outcome, signal) : [],
    directory,
  ])
  const changes = described(changing, sitesOf(server.globalView.regions))
  const { refusals, crossings, caveats, ...statements } = broken
  // The order is that of the operator's decisions: what would fail, what would leave the region, and what would become slower.
  const warnings = [
    ...empty,
    ...refusals,
    ...mixed.warnings,
    ...changes.warnings,
    ...globalRows.warnings,
    ...crossings,
    ...costs,
    ...caveats,
  ]
  return { ...changes, ...mixed, ...statements, ...globalRows, obstacles, warnings }
}

/**
 * Stores the job in the global tier. Every such commit compares and writes `LAST_PLACEMENT_KEY`, so no job overlooks another.
 * `first` builds the job's first step. If another job has begun since the check, `first` returns that job instead. The loop
 * then makes sure that the two share no tenant, and tries again.
 *
 * @throws MeridianError RANGE_BUSY if that job has one of these tenants
 */
async function begin(
  server: BeginParts,
  { keyspace, goals, input, otherJobs }: Checked,
  wanted: Parameters<BeginParts['jobs']['begin']>[0],
  { guards = [], operations = [] }: PlaceOptions,
  signal: AbortSignal,
): Promise<JobRecord> {
  const first = (): JobStep | JobRecord =>
    runningJobs(server, keyspace).find(({ operation }) => !otherJobs.has(operation)) ?? {
      phase: 'move',
      // `asApplied` fails the commit if the key has changed since this server's view read it.
      guards: [asApplied(server.globalView, LAST_PLACEMENT_KEY), ...guards],
      operations: [
        ...operations,
        { kind: 'put', key: jobInputKey(wanted.operation), value: input },
        { kind: 'put', key: LAST_PLACEMENT_KEY, value: Buffer.from(JSON.stringify({ job: wanted.operation })) },
      ],
    }
  for (;;) {
    const job = await server.jobs.begin(wanted, first, signal)
    if (job.operation === wanted.operation) return job
    const busy = await busyTenants(server, [job.operation], signal)
    const shared = goals.find(({ key }) => busy.has(key))
    if (shared !== undefined) throw inRunningJob(keyspace, shared.tenant, job.operation)
    otherJobs.add(job.operation)
  }
}

/** The placements of the keyspace once the goals are met. A range that moves as a whole does not count as staying. */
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

export const runningJobs = ({ globalView }: Pick<ServerParts, 'globalView'>, keyspace: KeyspaceName): JobRecord[] =>
  [...globalView.jobs.values()].filter(
    (job) => isRunning(job) && job.kind === PLACE_TENANTS && job.order['keyspace'] === keyspace,
  )

/** Returns the tenants that these jobs are placing, each with its job. */
export async function busyTenants(
  { globalStore }: Pick<ServerParts, 'globalStore'>,
  jobs: Iterable<OperationId>,
  signal: AbortSignal,
): Promise<Map<Key, OperationId>> {
  const busy = new Map<Key, OperationId>()
  for (const job of jobs) for (const { key } of (await readGoals(globalStore, job, signal)) ?? []) busy.set(key, job)
  return busy
}

/** Warns of tenants without rows. A tenant may be placed before its first row, but more often its name is misspelled. */
async function withoutRows(
  server: PreviewParts,
  of: TenantKeyspace,
  goals: readonly Goal[],
  signal: AbortSignal,
): Promise<string[]> {
  const spans = await flatMapInTurns(goals, ({ key, start, end }) => [
    { ...server.ownership.lookupLocal(of.keyspace, key), start, end },
  ])
  const { found } = await askOwners(server, of, spans, { limit: goals.length, namesOnly: true }, signal)
  const known = new Set(found.map(({ key }) => key))
  const empty = goals.filter(({ key }) => !known.has(key)).map(({ tenant }) => formatTenant(tenant))
  const named = `${empty.slice(0, NAMED_MAX).join(', ')}${empty.length > NAMED_MAX ? ', ...' : ''}`
  return empty.length === 0 ? [] : [`${counted(empty.length, 'tenant')} without rows: ${named}. Check the spelling`]
}

/** The rules that forbid a region that was allowed. A move under a rule, as in an evacuation, needs nobody's consent. */
const narrowedRules = (goals: readonly Goal[]): (readonly RegionId[])[] =>
  goals.flatMap(({ from, to: { residency } }) =>
    residency === undefined || from.residency?.every((region) => residency.includes(region)) ? [] : [residency],
  )

/** The ranges of the tenants that get a residency rule, each with that rule, in order of start. */
async function restrictedRanges(
  server: PreviewParts,
  keyspace: KeyspaceName,
  goals: readonly Goal[],
): Promise<RangeDescriptor[]> {
  const ranges = await flatMapInTurns(goals, ({ key, start, end, to: { residency } }) =>
    residency === undefined ? [] : [{ ...server.ownership.lookupLocal(keyspace, key), start, end, residency }],
  )
  return ranges.toSorted((a, b) => (a.start < b.start ? -1 : 1))
}

const toWire = ({ owner, standbys, residency = [] }: Placement): TenantPlacement => ({
  owner,
  standbys: [...standbys],
  residency: [...residency],
})

/** The changes as the response lists them, with warnings. A site is a place that several regions may share, and lose together. */
function described(
  goals: readonly Goal[],
  siteOf: SiteOf,
): Pick<PlaceTenantsResponse, 'changed' | 'changes' | 'warnings'> {
  const alone = goals.filter(({ to }) => to.standbys.length === 0).length
  const atOneSite = goals.filter(({ to }) => isAtOneSite(to, siteOf)).length
  return {
    changed: goals.length,
    changes: goals.slice(0, LISTED_MAX).map(({ tenant, from, to }) => ({ tenant, from: toWire(from), to: toWire(to) })),
    warnings: [
      alone > 0 && `${counted(alone, 'tenant')} without a standby: unavailable while the owner is lost`,
      atOneSite > 0 &&
        `${counted(atOneSite, 'tenant')} with all copies at one site: unavailable while that site is lost`,
    ].filter((text) => text !== false),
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
