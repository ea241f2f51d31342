import type { Problem } from '@meridian/deploy'
import type { Desired } from '@meridian/deploy/desired'
import {
  asIntegerKey,
  checkRegions,
  decideOwnership,
  EMPTY_KEY,
  formatPlace,
  formatSeconds,
  lastAtOrBelow,
  maxLagOf,
  mayVanish,
  operationId,
  poolCan,
  poolNamedLike,
  rangeId,
  RangeMap,
  residencyRule,
  samePolicy,
  sameReplication,
  STANDBYS_MAX,
  statedPolicy,
  tenantTypeOf,
  withResidency,
} from '@meridian/topology'
import type {
  Key,
  KeyspaceName,
  NodeRecord,
  OwnershipCommand,
  OwnershipContext,
  RangeDescriptor,
  RegionId,
  ReplicationPolicy,
  TakeoverPolicy,
} from '@meridian/topology'
import { checkKnown, collecting, refuse } from './problems.ts'
import { copiesOutside, ruleName, ruleStep, stepBeforeMoves } from './residency-plan.ts'
import type { WantedRule } from './residency-plan.ts'
import { checkWithin, WantedTenants } from './tenant-plan.ts'
import type { PlaceTenants, TenantEntry } from './tenant-plan.ts'

type Entry = NonNullable<Desired['keyspaces']>[number]['ranges'][number]
type Ordinary = 'set-residency' | 'create-keyspace' | 'split' | 'assign' | 'activate' | 'set-policy' | 'set-replication'
export type Change =
  | Extract<OwnershipCommand, { kind: Ordinary }>
  | PlaceTenants
  | { readonly kind: 'transfer'; readonly keyspace: KeyspaceName; readonly start: Key; readonly target: RegionId }

export interface Step {
  readonly change: Change
  readonly text: string
}

export interface Plan {
  readonly steps: Step[]
  /** Differences that are reported and left alone. */
  readonly held: string[]
  readonly problems: Problem[]
}

export const REPLICATION = [
  'replicas',
  'spread',
  'leaderZones',
  'spares',
  'splitBytes',
  'splitRequests',
  'mergeBytes',
  'demandRegions',
] as const

const MODEL = {
  operation: operationId('plan'),
  stamp: { wallMs: 0, logical: 0, origin: 'plan' } as unknown as OwnershipContext['stamp'],
}

/** The ranges after a change, by the rules that the servers decide with. @throws MeridianError with which they would refuse */
export function changed(map: RangeMap, change: Change): RangeMap {
  if (change.kind === 'transfer') {
    const on = { ...change, transfer: MODEL.operation }
    return (['begin-transfer', 'freeze-transfer', 'commit-transfer'] as const).reduce(
      (next, kind) => decided(next, { ...on, kind }),
      map,
    )
  }
  if (change.kind === 'place-tenants') return map.apply(change.ranges)
  // The servers repeat this change until every batch of ranges has it.
  if (change.kind === 'set-residency') return map.apply(withResidency(map, change))
  return decided(map, change)
}

function decided(map: RangeMap, command: OwnershipCommand): RangeMap {
  const nextRangeId = rangeId(map.list().reduce((most, range) => Math.max(most, range.rangeId), 0) + 1)
  const decision = decideOwnership(map, command, { ...MODEL, nextRangeId })
  if (!decision.ok) throw decision.error
  return map.apply(decision.puts)
}

export interface PlanOptions {
  /** Also undo takeovers and evacuations. */
  readonly failBack?: boolean | undefined
  /** They tell how a new keyspace of a pool reads its keys. */
  readonly nodes?: readonly NodeRecord[]
}

/** The changes that make the ranges as the file says. Pure. */
export function planOf(
  { keyspaces = [] }: Desired,
  ranges: readonly RangeDescriptor[],
  regions: readonly string[],
  { failBack = false, nodes = [] }: PlanOptions = {},
): Plan {
  const plan: Plan = { steps: [], held: [], problems: [] }
  let map = RangeMap.empty.apply(ranges)
  const fragile = new Set<Key>()
  const add = (text: string, change: Change): void => {
    for (const range of fragileBounds(map, change)) fragile.add(range.start)
    map = changed(map, change)
    plan.steps.push({ change, text })
  }
  const heldRanges = new Set<RangeDescriptor['rangeId']>()
  const hold = (range: RangeDescriptor, text: string): void => {
    heldRanges.add(range.rangeId)
    plan.held.push(text)
  }
  const at = collecting(plan.problems)
  // A rule or policy keeps the name of a region that was removed, so an export has it.
  const named = new Set(ranges.flatMap(regionsNamedBy))
  const checkNamed = (list: readonly RegionId[]): void =>
    checkKnown(
      list.filter((each) => !named.has(each)),
      regions,
    )
  for (const [
    index,
    { name: keyspace, pool: givenPool, residency, ranges: given, tenants = [] },
  ] of keyspaces.entries()) {
    at(['keyspaces', index], () => {
      if (keyspaces.findIndex(({ name }) => name === keyspace) < index) refuse(`${keyspace} is named twice`)
      const shared = residency === 'none' ? undefined : residency
      checkNamed(shared ?? [])
      const problemsBefore = plan.problems.length
      const [present] = map.list(keyspace)
      const pool = givenPool ?? (present ? undefined : poolNamedLike(keyspace, nodes))
      const integerKeys = present ? present.integerKeys : poolCan(nodes, { ...(pool && { pool }) }, 'integer-keys')
      const entries = given.map((each) => (integerKeys ? { ...each, start: asIntegerKey(each.start) } : each))
      const [first] = entries
      if (first?.start !== EMPTY_KEY) return refuse("the first range must have start: ''")
      // Without a node, "1000" might be taken for text.
      if (present === undefined && pool !== undefined && !nodes.some((node) => node.pool === pool))
        refuse(`no node of pool ${pool} is known: start its nodes first`)
      if (present === undefined) {
        const { owner, standbys = [] } = first
        const placement = {
          ...(pool && { pool }),
          ...(integerKeys && { integerKeys }),
          ...(shared && { keyspaceResidency: residencyRule(shared) }),
        }
        const facts = [
          pool && `node pool ${pool}`,
          standbys.length > 0 && `standbys ${standbys.join()}`,
          shared && `residency ${shared.join()}`,
        ]
        add([`${keyspace}: create in ${owner}`, ...facts.filter(Boolean)].join(', '), {
          kind: 'create-keyspace',
          keyspace,
          owner,
          standbys,
          placement,
        })
      } else if (pool !== undefined && pool !== present.pool) refuse('the node pool of a keyspace cannot change')
      // All bounds first, so that a transfer moves only the keys of its entry.
      for (const [number, entry] of entries.entries()) {
        const { start, owner, standbys = [], spares = [], demandRegions = [] } = entry
        at(['keyspaces', index, 'ranges', number], () => {
          checkKnown([owner, ...standbys], regions)
          checkNamed([...spares, ...demandRegions])
          for (const rule of [entry.residency, residency]) {
            if (rule === undefined || rule === 'none') continue
            checkNamed(rule)
            checkWithin([owner, ...standbys], rule)
          }
          if (number > 0 && start <= (entries[number - 1]?.start ?? '')) refuse('starts must rise in byte order')
          if (map.get(keyspace, start) === undefined)
            add(`${formatPlace({ keyspace, start, integerKeys })}: split here`, {
              kind: 'split',
              keyspace,
              at: [start],
            })
        })
      }
      const wanted = wantedTenants(['keyspaces', index, 'tenants'], keyspace, residency, entries, tenants)
      if (plan.problems.length === problemsBefore)
        planKeyspace(['keyspaces', index], keyspace, residency, entries, wanted)
    })
  }
  return plan

  function wantedTenants(
    path: Problem['path'],
    keyspace: KeyspaceName,
    residency: Entry['residency'],
    entries: readonly Entry[],
    tenants: readonly TenantEntry[],
  ): WantedTenants {
    const wanted = new WantedTenants(keyspace, tenantTypeOf(nodes, map.list(keyspace)[0] ?? {}))
    const restricted: { number: number; key: Key; rule: readonly RegionId[] }[] = []
    for (const [number, tenant] of tenants.entries())
      at([...path, number], () => {
        const { owner, standbys = [], residency: rule = 'none' } = tenant
        checkKnown([owner, ...standbys], regions)
        checkRegions(owner, standbys)
        checkWithin([owner, ...standbys], residency)
        const key = wanted.add(tenant, entries)
        if (rule === 'none') return
        checkNamed(rule)
        restricted.push({ number, key, rule })
      })
    for (const { number, key, rule } of restricted) {
      const [range, entry] = [map.find(keyspace, key), entries[lastAtOrBelow(entries, key)]]
      if (range && entry && !wanted.covers(range)) at([...path, number], () => checkStaysHome(range, entry, rule))
    }
    return wanted
  }

  /** Rules that admit the new regions, then the moves, then the final rules. */
  function planKeyspace(
    path: Problem['path'],
    keyspace: KeyspaceName,
    residency: Entry['residency'],
    entries: readonly Entry[],
    tenants: WantedTenants,
  ): void {
    const [before, firstStep] = [map, plan.steps.length]
    fragile.clear()
    for (const [number, own] of Map.groupBy(map.list(keyspace), ({ start }) => lastAtOrBelow(entries, start))) {
      const entry = entries[number] as Entry
      for (const range of own.slice(1)) tenants.takeBack(range, entry)
      at([...path, 'ranges', number], () => tenants.checkKeepsRules(own, entry.residency))
    }
    shelter(keyspace, residency, entries, tenants)
    const parts = map.list(keyspace).map((range) => {
      const number = lastAtOrBelow(entries, range.start)
      const given = entries[number] as Entry
      const entry = tenants.covers(range)
        ? { ...given, owner: range.owner, standbys: undefined, residency: undefined }
        : given
      return { range, entry, place: [...path, 'ranges', number] }
    })
    const rules: { place: Problem['path']; rule: WantedRule }[] = [
      ...parts.flatMap(({ range, entry, place }) =>
        entry.residency ? [{ place, rule: { keyspace, key: range.start, regions: entry.residency } }] : [],
      ),
      ...(residency ? [{ place: [...path, 'residency'], rule: { keyspace, regions: residency } }] : []),
    ]
    // A rule is cleared only when those that replace it are there.
    const clears = ({ rule }: (typeof rules)[number]): number => Number(rule.regions === 'none')
    for (const { place, rule } of rules.toSorted((a, b) => clears(a) - clears(b)))
      at(place, () => {
        const step = stepBeforeMoves(map, rule)
        if (step !== undefined) add(step.text, step.change)
      })
    const problemsBefore = plan.problems.length
    // The first range has the global rows of PostgreSQL. A region loses them after its tenants.
    const [first, ...others] = parts
    const inTurn = first?.range.pool !== undefined && onlyLoses(first.range, first.entry) ? [...others, first] : parts
    for (const { place, range, entry } of inTurn) at(place, () => planRange(range, entry))
    if (plan.problems.length > problemsBefore) return
    // The job cuts ranges, so their rules come before it.
    for (const { place, rule } of rules) if (rule.key !== undefined) at(place, () => finishRule(rule))
    plan.steps.splice(firstStep, 0, ...keptBounds(before, map, keyspace, entries, fragile))
    at([...path, 'tenants'], () => {
      for (const { text, change } of tenants.steps(map, isHeld)) add(text, change)
    })
    for (const { place, rule } of rules) if (rule.key === undefined) at(place, () => finishRule(rule))
  }

  /** Rules are cleared before the job runs. A tenant that would have none until then first gets a range and a rule of its own. */
  function shelter(
    keyspace: KeyspaceName,
    shared: Entry['residency'],
    entries: readonly Entry[],
    tenants: WantedTenants,
  ): void {
    for (const { start, end, regions: rule } of tenants.restricted()) {
      const range = map.find(keyspace, start)
      if (range === undefined) continue
      const given = tenants.covers(range) ? undefined : entries[lastAtOrBelow(entries, start)]?.residency
      const losesShared = shared === 'none' && range.keyspaceResidency !== undefined
      if (!(range.residency ? given === 'none' : losesShared && (given ?? 'none') === 'none')) continue
      for (const key of [start, end].filter((each) => map.get(keyspace, each) === undefined))
        add(`${formatPlace({ ...range, start: key })}: split here`, { kind: 'split', keyspace, at: [key] })
      if (range.residency !== undefined) continue
      const step = stepBeforeMoves(map, { keyspace, key: start, regions: rule })
      if (step !== undefined) add(step.text, step.change)
    }
  }

  function isHeld(range: RangeDescriptor, owner: RegionId, name: string): boolean {
    if (range.owner !== owner && range.returnTo === owner && !failBack)
      hold(
        range,
        `${name} left ${owner} by a takeover or an evacuation, and stays in ${range.owner}; --fail-back moves it back`,
      )
    return heldRanges.has(range.rangeId)
  }

  function finishRule(rule: WantedRule): void {
    const outside = copiesOutside(map, rule)
    const stray = outside.find(({ range }) => !heldRanges.has(range.rangeId))
    if (stray !== undefined)
      refuse(
        `${stray.region} would stay a standby of ${formatPlace(stray.range)}, outside the residency; list its standbys`,
      )
    if (outside.length > 0)
      return void plan.held.push(`the residency of ${ruleName(map, rule)} waits for a range that is left alone`)
    const step = ruleStep(map, rule)
    if (step !== undefined) add(step.text, step.change)
  }

  function planRange(range: RangeDescriptor, entry: Entry): void {
    const { keyspace, start } = range
    const name = formatPlace(range)
    const { owner } = entry
    if (range.status === 'moving' || range.status === 'frozen')
      return hold(range, `${name} is ${range.status}; apply again after: meridian ops wait ${range.operation}`)
    if (!isHeld(range, owner, name)) {
      if (range.owner !== owner && range.status !== 'vacant') {
        // The target is a standby during the transfer, so it needs a free place.
        if (entry.standbys && range.standbys.length >= STANDBYS_MAX && !range.standbys.includes(owner)) {
          const leaving = range.standbys.findLast((each) => !entry.standbys?.includes(each)) ?? range.standbys.at(-1)
          const standbys = range.standbys.map((each) => (each === leaving ? owner : each))
          add(`${name}: standby ${owner} in place of ${leaving}`, {
            kind: 'assign',
            keyspace,
            assignments: [{ start, owner: range.owner, standbys }],
          })
        }
        add(`${name}: transfer from ${range.owner} to ${owner}`, { kind: 'transfer', keyspace, start, target: owner })
      }
      const now = map.get(keyspace, start) ?? range
      const { standbys = now.standbys.map((each) => (each === owner ? now.owner : each)) } = entry
      if (now.owner !== owner || now.standbys.join() !== standbys.join())
        add(`${name}: owner ${owner}, standbys ${standbys.join() || 'none'}`, {
          kind: 'assign',
          keyspace,
          assignments: [{ start, owner, standbys }],
        })
    }
    const differing = REPLICATION.filter(
      (field) => entry[field] !== undefined && !sameReplication(range, { ...range, [field]: entry[field] }),
    )
    const policy: ReplicationPolicy = Object.fromEntries(differing.map((field) => [field, entry[field]]))
    if (differing.length > 0)
      add(`${name}: ${differing.map((field) => `${field} ${JSON.stringify(entry[field])}`).join(', ')}`, {
        kind: 'set-replication',
        keyspace,
        starts: [start],
        policy,
      })
    const wanted = wantedPolicy(range, entry)
    if (!samePolicy(range, wanted)) {
      const fields = Object.entries(policyFields(wanted)).map((field) => field.join(' '))
      add(`${name}: ${fields.join(', ')}`, { kind: 'set-policy', keyspace, start, ...wanted })
    }
    if (entry.open === true && range.status === 'vacant')
      add(`${name}: open`, { kind: 'activate', keyspace, openings: [{ start, bounds: [] }] })
    if (entry.open === false && range.status !== 'vacant')
      plan.held.push(`${name} is open, and no range is ever closed`)
  }
}

/** An entry that names `failover` or `maxLag` states the loss anew. `maxLag: none` leaves a manual range manual. */
function wantedPolicy(range: TakeoverPolicy, entry: Entry): TakeoverPolicy {
  const { maxLag = entry.failover === undefined ? maxLagOf(range) : undefined } = entry
  const { failover = entry.maxLag ? 'auto' : range.failover } = entry
  const { budget: budgetMs = failover === range.failover ? range.budgetMs : undefined } = entry
  return statedPolicy({ failover, budgetMs, maxLag: maxLag === 0 ? 'any' : maxLag })
}

/** A policy as a file states it. */
export function policyFields(policy: TakeoverPolicy): { failover: string; budget?: string; maxLag?: string } {
  const maxLag = maxLagOf(policy)
  return {
    failover: policy.failover,
    ...(policy.failover === 'manual' && { budget: durationText(policy.budgetMs) }),
    ...(maxLag !== undefined && { maxLag: maxLag === 'any' ? maxLag : durationText(maxLag) }),
  }
}

function onlyLoses(range: RangeDescriptor, { owner, standbys }: Entry): boolean {
  if (standbys === undefined || standbys.length >= range.standbys.length) return false
  return [owner, ...standbys].every((region) => region === range.owner || range.standbys.includes(region))
}

/** Ranges move before tenants. That must not carry a tenant's rows to a region that its new rule forbids. */
function checkStaysHome(range: RangeDescriptor, entry: Entry, rule: readonly RegionId[]): void {
  if (range.status === 'vacant') return
  const known = new Set([range.owner, ...range.standbys, ...rule])
  const abroad = [entry.owner, ...(entry.standbys ?? [])].find((region) => !known.has(region))
  if (abroad !== undefined)
    refuse(`its range would copy it to ${abroad} first: restrict the tenant before you change that range`)
}

/** Where the ranges start that a step changes. */
function startsOf(change: Change): readonly Key[] {
  if (change.kind === 'assign') return change.assignments.map(({ start }) => start)
  if (change.kind === 'activate') return change.openings.map(({ start }) => start)
  if (change.kind === 'set-replication') return change.starts
  if (change.kind === 'set-residency') return change.key === undefined ? [] : [change.key]
  return 'start' in change ? [change.start] : []
}

/** The ranges at whose start the step needs a bound, which may vanish before it. */
const fragileBounds = (map: RangeMap, change: Change): RangeDescriptor[] =>
  startsOf(change)
    .flatMap((start) => map.get(change.keyspace, start) ?? [])
    .flatMap((range) => [range, map.get(range.keyspace, range.end) ?? range])
    .filter((right) => {
      const left = right.cutFor && map.before(right)
      return left !== undefined && mayVanish(left, right, () => true)
    })

/** A bound that a job has made vanishes once both sides are equal. Between two steps, a later one would then hit both sides. */
function keptBounds(
  before: RangeMap,
  after: RangeMap,
  keyspace: KeyspaceName,
  entries: readonly Entry[],
  fragile: ReadonlySet<Key>,
): Step[] {
  const changes = (range: RangeDescriptor | undefined): boolean => range !== (range && after.get(keyspace, range.start))
  return [...new Set([...entries.map(({ start }) => start), ...fragile])].flatMap((start) => {
    const range = before.get(keyspace, start)
    if (range?.cutFor === undefined || !(changes(range) || changes(before.before(range)))) return []
    return { text: `${formatPlace(range)}: keep this bound`, change: { kind: 'split', keyspace, at: [start] } }
  })
}

const regionsNamedBy = ({
  residency = [],
  keyspaceResidency = [],
  spares = [],
  demandRegions = [],
}: RangeDescriptor): RegionId[] => [...residency, ...keyspaceResidency, ...spares, ...demandRegions]

const durationText = (ms: number): string => (ms === 0 ? 'none' : formatSeconds(ms))
