import { rangesForPerson, usualLeaseMsOf } from '@meridian/global'
import type { GlobalView, RegionSight, SynchronousRecord } from '@meridian/global'
import type { RegionHealth } from '@meridian/protocol'
import { STOPPED_ADVICE } from '@meridian/region'
import type { ControllerHealth, MissingReplicas } from '@meridian/region'
import { budgetOf, counted, failoverAdvice, formatMs, formatPlace, waitMsOf } from '@meridian/topology'
import type { Trouble } from '../nodes/copy-troubles.ts'
import type { StoreSight } from '../space-keeper.ts'
import type { PoolName, RangeDescriptor, RangeId, RegionId, RegionStoreRecord } from '@meridian/topology'
import { impairment } from './impairments.ts'
import type { Impairment, ImpairmentKind } from './impairments.ts'
import { rangeTally } from './range-tally.ts'
import { synchronousWords } from './synchronous-words.ts'

/** A tier without an answer for longer than this counts as silent, ms. An election of its leader takes less. */
export const TIER_SILENT_MS = 6000
/** Most drains, and most nodes that are down, that are listed one by one. */
const NODES_MAX = 8
/** Most lost ranges that are listed one by one. */
const LOST_MAX = 8
/** The map of another region is reported as old above this age, ms. */
export const MAP_OLD_MS = 5000
const CLOCK_ADVICE = 'check the wall clocks of the servers'

/** A store that is full or nearly full. */
export type StoreFullness = Omit<StoreSight, 'raftTerm'>

/** Open ranges to which a region may write for the same time. */
interface RangeGroup {
  readonly ranges: number
  /** Of those, how many have no page of their generation here yet. After a large takeover, that lasts a minute. */
  readonly waiting: number
  /** The time left of the lease, or longer, ms. */
  readonly leftMs: number
}

/** What a server knows about its own region in addition to what G says. */
export interface OwnRegion {
  readonly crowded: readonly StoreFullness[]
  /** Time since G last answered a renewal of the region lease, ms. */
  readonly globalAgeMs: number
  readonly regionalAgeMs: number
  /** For each tier, why this server could not stamp a change now. */
  readonly stampRefusals: Readonly<Partial<Record<StoreFullness['tier'], string | undefined>>>
  /** Its servers may change only its own ranges. */
  readonly isConfined: boolean
  /** Time left of the region lease, ms. */
  readonly leaseMs: number
  /** The region cannot write, and renews no lease. */
  readonly hasStopped: boolean
  /** For how long every region has promised not to take over ranges, ms. 0 if not every region has promised. */
  readonly moratoriumMs: number
  /** All open ranges of the region. */
  readonly groups: readonly RangeGroup[]
  readonly hasController: boolean
  /** This server is not connected to NATS. */
  readonly lacksBus?: boolean
  readonly nodesUp: number
  readonly nodesDown: number
  readonly missing: readonly MissingReplicas[]
  readonly shardsLeaderless: number
  /** Somebody paused the balancing of replicas and leaders. */
  readonly isBalancePaused: boolean
  /** Undefined if another server is the controller. */
  readonly controller: ControllerHealth | undefined
}

/** A PostgreSQL database that does not work. */
export interface DatabaseTrouble {
  readonly cause: Impairment
  /** The region counts the database's agent as down. */
  readonly isNodeDown: boolean
}

export interface RegionFacts {
  readonly region: RegionId
  readonly displayName: string
  /** Undefined if the region never had a lease. */
  readonly sight: Pick<RegionSight, 'record' | 'verdict' | 'stillMs'> | undefined
  readonly drained: boolean
  /** A backup is being restored. */
  readonly isRestoring: boolean
  /** What G knows about the region's store. */
  readonly store: RegionStoreRecord | undefined
  readonly ranges: readonly RangeDescriptor[]
  /** Entries that the region's copy of a range lacks; undefined if not known. */
  readonly lagOf: (range: RangeId) => bigint | undefined
  readonly journal?: GlobalView['journal']
  /** See `StandbyFacts.lossMsMax`. Absent: not known. */
  readonly lagMsOf?: (range: RangeId) => number | undefined
  /** See `StandbyFacts.trouble`. */
  readonly troubleOf?: (range: RangeId) => Trouble | undefined
  /** Of the region's database in a pool. */
  readonly synchronousOf?: (pool: PoolName | undefined) => SynchronousRecord | undefined
  /** See `GlobalView.isEndless`. */
  readonly isEndless?: (range: RangeDescriptor) => boolean
  /** For other regions: time since their map was last heard of, ms. Undefined if it never was. */
  readonly mapAgeMs: number | undefined
  readonly databases?: readonly DatabaseTrouble[] | undefined
  /** Only for the region of the server that reports. */
  readonly own: OwnRegion | undefined
}

type WordFacts = Omit<RegionFacts, 'displayName' | 'lagOf'>

/** Whether the region does its work, as one of its processes sees it. */
export interface Readiness {
  readonly isReady: boolean
  /** What is impaired, in words. Some of it may leave the region ready. */
  readonly notes: readonly string[]
}

/** Whether clients can write to some range of the region, now or as soon as this server has given its shards leaders. */
export function canWrite(own: OwnRegion): boolean {
  const { leaseMs, groups } = own
  const owns = groups.length === 0 ? leaseMs > 0 : groups.some(({ leftMs }) => leftMs > 0)
  return owns && renewsNodes(own)
}

const isFull = ({ crowded }: OwnRegion, tier: StoreFullness['tier']): boolean =>
  crowded.some((store) => store.tier === tier && store.isFull)

/** Whether nodes are up, and the regional tier can store their renewals. */
const renewsNodes = (own: OwnRegion): boolean =>
  own.nodesUp > 0 && own.regionalAgeMs <= TIER_SILENT_MS && !isFull(own, 'regional')

/** The figures and the words of a region. Uses only the given facts. */
export function regionHealth(facts: RegionFacts): RegionHealth {
  const { region, displayName, sight, drained, ranges } = facts
  const { owned, open, followed } = rangeTally(ranges, region, facts.store)
  const { works, impaired } = regionWords(facts)
  const lags = followed.flatMap(({ rangeId }) => facts.lagOf(rangeId) ?? [])
  const { continuesMs, continuesBy } = facts.own === undefined ? otherOutlook(facts, open) : ownOutlook(facts.own)
  return {
    region,
    displayName,
    status: sight?.record.status ?? 'unknown',
    term: sight?.record.term ?? 0n,
    counter: sight?.record.counter ?? 0n,
    silentMs: BigInt(Math.max(0, Math.round(sight?.stillMs ?? 0))),
    drained,
    rangesOwned: owned.length,
    rangesFollowed: followed.length,
    lagEntries: lags.reduce((sum, lag) => sum + lag, 0n),
    lagRanges: lags.length,
    continuesMs: BigInt(Math.max(0, Math.floor(continuesMs))),
    continuesBy: continuesMs > 0 ? continuesBy : '',
    works,
    impaired: impaired.map(({ text }) => text),
  }
}

/** Says what still works in a region, and what does not. */
export function regionWords(facts: WordFacts): Words {
  const { region, sight, drained, ranges } = facts
  const { lost, open, frozen, moving, lagLimited, pooled } = rangeTally(ranges, region, facts.store)
  const { works, impaired } = facts.own === undefined ? otherWords(facts, open) : ownWords(facts, facts.own, open)
  const waiting = forPerson(facts)
  if (waiting > 0)
    impaired.unshift(
      impairment('failover-needed', `${counted(waiting, 'range')} not taken over: ${failoverAdvice(region)}`),
    )
  if (facts.store?.state === 'lost') {
    impaired.push(
      impairment(
        'store-lost',
        'its store lost its data: standbys take over the automatic ranges, then it starts with a new store',
      ),
    )
  }
  if (lost.length > 0) {
    const named = lost.slice(0, LOST_MAX).map(formatPlace)
    const rest = lost.length > LOST_MAX ? ', ...' : ''
    impaired.push(
      impairment(
        'ranges-lost',
        `${counted(lost.length, 'range')} not opened, since the shards were lost with its store (${named.join(', ')}${rest}): ` +
          (lost.every(({ pool }) => pool !== undefined)
            ? `if its database is intact, meridian range open ${named[0]}; else meridian region failover ${region} --even-alive`
            : 'meridian region failover --even-alive, or meridian range mark-lost'),
      ),
    )
  }
  const isServing = facts.own === undefined ? sight?.verdict === 'renewing' : canWrite(facts.own)
  if (moving > 0 && isServing && !facts.isRestoring)
    works.push(`${counted(moving, 'range')} on the way to another region, taking writes`)
  const endless = isServing ? 0 : countEndless(facts, open)
  if (endless > 0)
    works.push(`writes of ${counted(endless, 'range')} with an endless lease, if the database has kept running`)
  if (frozen > 0)
    impaired.push(
      impairment('ranges-frozen', `${counted(frozen, 'range')} taking no writes for a moment: changing owner`),
    )
  if (facts.isRestoring)
    impaired.push(
      impairment(
        'restoring',
        'no range is served: a backup is being restored, until meridian backup restore has ended',
      ),
    )
  if (drained) impaired.push(impairment('drained', 'drained: no range is given to it'))
  if (facts.own !== undefined && sight?.record.status === 'barred')
    impaired.push(
      impairment('region-taken', 'an operator failed it over: it renews no lease until meridian region return'),
    )
  impaired.push(...stopWords(facts), ...lagLimitWords(facts, lagLimited), ...troubleWords(facts, pooled))
  if (facts.synchronousOf) impaired.push(...synchronousWords(region, open, facts.synchronousOf))
  const { databases = [], own } = facts
  const causes = databases.map(({ cause }) => cause)
  return { works, impaired: [...causes, ...withoutEffects(impaired, databases, own?.nodesDown ?? 0)] }
}

const forPerson = ({ journal, region, sight }: WordFacts): number =>
  journal && sight ? rangesForPerson(journal, region, sight.record) : 0

/** What follows from nodes that are down. The advice of these lines is for nodes that can replace each other. */
const OF_NODES: ReadonlySet<ImpairmentKind> = new Set([
  'shards-stopped',
  'shards-leaderless',
  'region-stopped',
  'nodes-down',
  'replicas-missing',
  'copy-unknown',
])

/** Leaves out what follows from nodes that are down, if the troubles of databases account for all such nodes. */
export function withoutEffects(
  impaired: readonly Impairment[],
  databases: readonly DatabaseTrouble[],
  nodesDown: number,
): Impairment[] {
  const isExplained =
    databases.some(({ cause, isNodeDown }) => isNodeDown || cause.kind === 'database-down') &&
    databases.filter(({ isNodeDown }) => isNodeDown).length >= nodesDown
  return impaired.filter(({ kind }) => !(isExplained && OF_NODES.has(kind)))
}

const countEndless = ({ isEndless }: WordFacts, ranges: readonly RangeDescriptor[]): number =>
  ranges.filter((range) => isEndless?.(range)).length

/** One line for each node, with its latest stop. */
function stopWords({ sight }: WordFacts): Impairment[] {
  const stops = sight?.record.status === 'live' ? (sight.record.plannedStops ?? []) : []
  return [...new Map(stops.map(({ node, untilWallMs }) => [node, untilWallMs]))].map(([node, untilWallMs]) => {
    const until = `${new Date(untilWallMs).toISOString().slice(0, 19)}Z`
    return impairment(
      'planned-stop',
      `planned stop: the database of ${node} may write until ${until}, and nothing is taken over before`,
    )
  })
}

const TROUBLE_TEXTS = {
  'owner-blocked': 'is blocked here',
  'standby-stopped': 'has stopped here as a standby',
  'copy-unknown': 'is not known to work here',
} as const

/** One line for each cause. */
function troubleWords({ region, troubleOf, own, sight }: WordFacts, pooled: readonly RangeDescriptor[]): Impairment[] {
  // Other lines say that nothing is heard of such a region.
  if (own === undefined && sight?.verdict !== 'renewing') return []
  const found = pooled.flatMap((range) => {
    const { rangeId, owner } = range
    const trouble = troubleOf?.(rangeId)
    if (trouble === undefined) return []
    const kind = trouble.state === 'unknown' ? 'copy-unknown' : owner === region ? 'owner-blocked' : 'standby-stopped'
    return { kind, why: trouble.why, name: formatPlace(range) } as const
  })
  const causes = [...Map.groupBy(found, ({ kind, why }) => `${kind} ${why}`).values()]
  return causes.slice(0, LOST_MAX + 1).flatMap(([first, ...alike], at) => {
    if (first === undefined) return []
    const { kind, name, why } = first
    if (at === LOST_MAX) return impairment(kind, 'more copies do not work: meridian replication list')
    const more = alike.length === 0 ? '' : `, like ${counted(alike.length, 'other range')}`
    return impairment(kind, `${name} ${TROUBLE_TEXTS[kind]}${more}: ${why}`)
  })
}

/** The standby says it, because the owner may be gone. */
function lagLimitWords({ lagMsOf }: WordFacts, limited: readonly RangeDescriptor[]): Impairment[] {
  const beyond = limited.flatMap((range) => {
    const { rangeId, maxLagMs = Infinity } = range
    const lagMs = lagMsOf?.(rangeId)
    if (lagMs !== undefined && lagMs <= maxLagMs) return []
    const lag = lagMs === undefined ? 'lag not known' : `could lose ${formatMs(lagMs)}`
    return [`${formatPlace(range)}: ${lag}, limit ${formatMs(maxLagMs)}`]
  })
  if (beyond.length === 0) return []
  const named = [...beyond.slice(0, LOST_MAX), ...(beyond.length > LOST_MAX ? ['...'] : [])].join('; ')
  return [
    impairment(
      'standby-behind',
      `${counted(beyond.length, 'range')} that it follows would not be taken over automatically (${named}); ` +
        'if the owner is lost, meridian region failover accepts the loss',
    ),
  ]
}

interface Words {
  readonly works: string[]
  readonly impaired: Impairment[]
}

const NO_WORDS: Words = { works: [], impaired: [] }
const fails = (kind: ImpairmentKind, why: string): Words => ({ works: [], impaired: [impairment(kind, why)] })

function ownWords(facts: WordFacts, own: OwnRegion, open: readonly RangeDescriptor[]): Words {
  const { region } = facts
  const works: string[] = []
  const impaired: Impairment[] = []
  let [writable, served, waiting] = [0, 0, 0]
  const { byBudget, pooled } = rangeTally(facts.ranges, region, facts.store)
  for (const [at, group] of own.groups.entries()) {
    waiting += group.waiting
    writable += group.leftMs > 0 ? group.ranges : countEndless(facts, byBudget[at] ?? [])
    if (group.leftMs > 0) served += group.ranges - group.waiting
  }
  const stopped = own.missing.reduce((sum, each) => sum + (each.role === 'owner' ? each.stopped : 0), 0)
  const blocked = pooled.filter(
    ({ rangeId, owner }) => owner === region && facts.troubleOf?.(rangeId) !== undefined,
  ).length
  served = Math.max(0, served - blocked)
  const unserved = [
    ...(stopped === 0 ? [] : [counted(stopped, 'stopped shard')]),
    ...(own.shardsLeaderless === 0 ? [] : ['shards without a leader']),
  ]
  const except = unserved.length === 0 ? '' : `, except ${unserved.join(' and ')}`
  if (stopped > 0)
    impaired.push(impairment('shards-stopped', `${counted(stopped, 'shard')} stopped: ${STOPPED_ADVICE}`))
  const led = open.length - waiting
  if (waiting > 0)
    impaired.push(
      impairment(
        'ranges-waiting',
        `${counted(waiting, 'range')} waiting for leaders after a change of owner or bounds`,
      ),
    )
  const hasLeaders = renewsNodes(own) && own.hasController && !own.hasStopped && !facts.isRestoring
  if (hasLeaders && served > 0)
    works.push(
      `writes of ${served} of ${counted(open.length, 'range')}, reads of ${served === open.length ? 'all' : served}${except}`,
    )
  // A read that asks a quorum needs the region lease too.
  else if (hasLeaders && led > blocked) works.push('stale reads, within their bound')
  if (writable < open.length) {
    impaired.push(
      impairment(
        'writes-refused',
        `writes of ${counted(open.length - writable, 'range')} are refused: the region cannot prove its ownership`,
      ),
    )
  }
  if (own.moratoriumMs > own.leaseMs) {
    works.push(`every region has promised to take nothing for ${formatMs(own.moratoriumMs)}`)
  }
  impaired.push(
    ...own.crowded.map((store) => impairment(store.isFull ? 'store-full' : 'store-filling', crowdedWords(store))),
  )
  for (const tier of [globalWords(facts, own), regionalWords(own)]) {
    works.push(...tier.works)
    impaired.push(...tier.impaired)
  }
  if (own.shardsLeaderless > 0)
    impaired.push(impairment('shards-leaderless', `${counted(own.shardsLeaderless, 'shard')} without a leader`))
  if (own.hasStopped) {
    impaired.push(
      impairment(
        'region-stopped',
        'no shard has enough nodes that are up to write: the lease is not renewed, so that standbys take over',
      ),
    )
  }
  if (own.lacksBus === true)
    impaired.push(
      impairment(
        'nats-silent',
        'NATS does not answer: routers and other regions get changes of the map late. Start it',
      ),
    )
  if (own.isBalancePaused)
    impaired.push(impairment('balancing-paused', `balancing is paused: meridian rebalance ${region} --resume`))
  if (open.length === 0 && own.leaseMs <= 0) impaired.push(impairment('no-lease', 'the region has no lease'))
  if (own.nodesUp === 0 && own.nodesDown === 0) impaired.push(impairment('no-nodes', 'no data node has registered'))
  if (own.nodesDown > 0)
    impaired.push(impairment('nodes-down', `${own.nodesDown} of ${counted(own.nodesUp + own.nodesDown, 'node')} down`))
  for (const { role, shards, wanted, there, copying, copied = [] } of own.missing) {
    if (there >= wanted) continue
    const mean = copied.reduce((sum, share) => sum + share, 0) / copied.length
    const far = copied.length === 0 ? '' : `: ${Math.floor(100 * mean)} %`
    const idle = own.nodesUp <= there ? '; no other node is up' : ''
    const next = copying === 0 ? idle : `, ${counted(copying, 'replica')} being copied${far}`
    const what = counted(shards, role === 'owner' ? 'shard' : 'standby shard')
    impaired.push(
      impairment('replicas-missing', `${what}: ${counted(wanted, 'replica')} wanted, ${there} there${next}`),
    )
  }
  for (const { nodeId, held, replacedInMs } of own.controller?.down.slice(0, NODES_MAX) ?? [])
    impaired.push(
      impairment(
        'nodes-down',
        `${nodeId} is down: its ${counted(held, 'replica')} ${replacementWords(replacedInMs)}${stopped === 0 ? '' : '; those of stopped shards stay'}`,
      ),
    )
  for (const { nodeId, evidence } of own.controller?.slow.slice(0, NODES_MAX) ?? [])
    impaired.push(impairment('node-slow', `${nodeId} is slow: ${evidence}`))
  const hot = own.controller?.hot.length ?? 0
  if (hot > 0) works.push(`${counted(hot, 'hot range')}: meridian placement explain`)
  if (own.controller?.brake !== undefined) {
    const { silent, nextInMs } = own.controller.brake
    impaired.push(
      impairment(
        'nodes-silent-together',
        `${silent.length} nodes fell silent at once: none is declared dead for ${formatMs(nextInMs)}`,
      ),
    )
  }
  for (const { nodeId, duty, led, held, indispensable } of own.controller?.drains.slice(0, NODES_MAX) ?? []) {
    works.push(`${nodeId} is ${duty}: it leads ${counted(led, 'shard')} and holds ${held}`)
    if (indispensable > 0)
      impaired.push(
        impairment(
          'node-indispensable',
          `${counted(indispensable, 'shard')} without a write quorum when ${nodeId} goes`,
        ),
      )
  }
  return { works, impaired }
}

/** A change needs a commit, a view that shows it, and a stamp. A renewal of the lease proves the first two. */
function globalWords({ sight, isRestoring }: WordFacts, own: OwnRegion): Words {
  // `crowdedWords` tells it.
  if (isFull(own, 'global')) return NO_WORDS
  if (own.globalAgeMs > TIER_SILENT_MS) {
    return fails(
      'global-tier-silent',
      `the global tier has not answered for ${formatMs(own.globalAgeMs)}: no range changes its owner or bounds`,
    )
  }
  const refusal = own.stampRefusals.global
  if (refusal !== undefined)
    return fails('stamps-refused', `this server changes no owners or bounds: ${refusal}; ${CLOCK_ADVICE}`)
  // Other lines tell why the region does not renew.
  if (isRestoring || own.hasStopped || sight === undefined || sight.record.status === 'barred') return NO_WORDS
  if (sight.stillMs > Math.max(TIER_SILENT_MS, usualLeaseMsOf(sight.record) / 2)) {
    return fails(
      'lease-late',
      `the global tier answers, but has shown no renewal of the lease for ${formatMs(sight.stillMs)}: changes of owners and bounds may fail`,
    )
  }
  if (own.isConfined) return { works: ['changes of its own ranges, since the region is confined'], impaired: [] }
  return { works: ['changes of owners and bounds'], impaired: [] }
}

function regionalWords(own: OwnRegion): Words {
  if (own.regionalAgeMs > TIER_SILENT_MS) {
    return fails(
      'regional-tier-silent',
      `the regional tier has not answered for ${formatMs(own.regionalAgeMs)}: leaders do not change`,
    )
  }
  if (isFull(own, 'regional')) return fails('store-full', 'no leader can be replaced inside the region')
  if (!own.hasController) return fails('no-controller', 'no controller is elected: leaders do not change')
  const refusal = own.stampRefusals.regional
  if (refusal !== undefined) {
    return fails(
      'stamps-refused',
      `this server replaces no leaders and registers no nodes: ${refusal}; ${CLOCK_ADVICE}`,
    )
  }
  // A failover needs another node.
  return own.nodesUp > 1 ? { works: ['failover of leaders inside the region'], impaired: [] } : NO_WORDS
}

function replacementWords(inMs: number): string {
  if (inMs === Infinity) return 'stay there, because half of the nodes are silent or down'
  return `move to other nodes${inMs > 0 ? ` in ${formatMs(inMs)}` : ''}, as far as there are enough`
}

/** What is full, what that stops, and what to do if making room did not help. */
function crowdedWords(store: StoreFullness): string {
  const { tier, storedBytes, quotaBytes, failure } = store
  const megabytes = (bytes: number): string => `${Math.round(bytes / 2 ** 20)} MiB`
  const used = quotaBytes === 0 ? megabytes(storedBytes) : `${megabytes(storedBytes)} of ${megabytes(quotaBytes)}`
  const wayOut = `if it stays so, raise etcd.${tier}.quota in topology.yaml and restart its members one by one`
  const failed = failure === undefined ? undefined : `freeing space failed (${failure})`
  return store.isFull
    ? `the etcd of the ${tier} tier is FULL (${used}): it takes no changes, renewals of leases included; ${failed ?? 'a server tries to free space'}; ${wayOut}`
    : `the etcd of the ${tier} tier is nearly full (${used}): ${failed ?? 'its history is dropped early'}; ${wayOut}`
}

function otherWords(facts: WordFacts, open: readonly RangeDescriptor[]): Words {
  const { sight, mapAgeMs, isRestoring } = facts
  const works: string[] = []
  const impaired: Impairment[] = []
  if (sight === undefined) impaired.push(impairment('no-lease', 'it never had a lease'))
  else {
    const { verdict, stillMs, record } = sight
    switch (verdict) {
      case 'renewing':
        works.push(
          // Whether its nodes write, only its own servers know.
          open.length === 0 || isRestoring
            ? 'its lease is renewed'
            : `its lease is renewed: it may write to ${counted(open.length, 'range')}`,
        )
        break
      case 'late':
        impaired.push(
          impairment('lease-late', `its lease was not renewed for ${formatMs(stillMs)}: no range is given to it`),
        )
        break
      case 'overdue':
        impaired.push(
          impairment('lease-overdue', `its lease was not renewed for ${formatMs(stillMs)}: its ranges may be taken`),
        )
        break
      case 'silent':
        if (forPerson(facts) === 0)
          impaired.push(impairment('region-taken', 'its lease has expired: its ranges fail over to standbys'))
        break
      case 'barred':
        impaired.push(
          impairment(
            'region-taken',
            `an operator failed it over: its ranges go to standbys when its lease has ended, in ${formatMs(waitMsOf(record.leaseMs) - stillMs)}`,
          ),
        )
        break
      case 'gone':
        impaired.push(
          impairment(
            'region-taken',
            `an operator failed it over: its ranges go to standbys${open.some((range) => budgetOf(range) > 0) ? ' when their budget has ended' : ''}`,
          ),
        )
        break
    }
  }
  if (mapAgeMs === undefined) impaired.push(impairment('map-old', 'its map was never heard of here'))
  else if (mapAgeMs > MAP_OLD_MS)
    impaired.push(impairment('map-old', `its map was last heard of ${formatMs(mapAgeMs)} ago`))
  return { works, impaired }
}

interface Outlook {
  readonly continuesMs: number
  readonly continuesBy: string
}

/** The range with the least time left decides. */
function ownOutlook({ leaseMs, moratoriumMs, groups }: OwnRegion): Outlook {
  if (groups.length === 0) return { continuesMs: leaseMs, continuesBy: 'lease' }
  const shortest = Math.min(...groups.map(({ leftMs }) => leftMs))
  if (shortest <= leaseMs) return { continuesMs: shortest, continuesBy: 'lease' }
  return { continuesMs: shortest, continuesBy: moratoriumMs >= shortest ? 'moratorium' : 'budget' }
}

/**
 * This server sees only the renewals of that region. The region counts its time from an earlier moment, when it sent
 * the renewal.
 */
function otherOutlook({ sight }: RegionFacts, open: readonly RangeDescriptor[]): Outlook {
  if (sight === undefined || sight.record.status !== 'live') return { continuesMs: 0, continuesBy: '' }
  const { leaseMs } = sight.record
  const bought = open.map((range) => Math.max(budgetOf(range), leaseMs))
  const shortest = bought.length === 0 ? leaseMs : Math.min(...new Set(bought))
  return { continuesMs: shortest - sight.stillMs, continuesBy: shortest > leaseMs ? 'budget' : 'lease' }
}
