import { pauseOf, pauseText, processesOf } from '@meridian/global'
import type { Problem, RegionCounts } from '@meridian/protocol'
import { counted, formatMs, getOrInsert, isUnfinished, unknownPeersText, versionText } from '@meridian/topology'
import type { NodeRecord, RegionId, RegionRecord, SubjectRecord } from '@meridian/topology'
import { impairment, IMPAIRMENTS, SEVERITIES } from '../region-health/impairments.ts'
import type { Impairment, ImpairmentKind } from '../region-health/impairments.ts'
import { MAP_OLD_MS } from '../region-health/region-health.ts'
import type { ViewParts } from './view-parts.ts'

/** Each region reports these, but they are about all of them. */
const OF_CLUSTER: ReadonlySet<ImpairmentKind> = new Set(['restoring', 'global-tier-silent', 'takeovers-paused'])

/** The worst first. What is about the whole cluster comes once. */
export function problemsOf(found: readonly (readonly [RegionId | undefined, readonly Impairment[]])[]): Problem[] {
  const problems = new Map<string, Problem>()
  for (const [where, impairments] of found) {
    for (const { kind, text } of impairments) {
      const [severity, runbook] = IMPAIRMENTS[kind]
      const region = OF_CLUSTER.has(kind) ? undefined : where
      problems.set(OF_CLUSTER.has(kind) ? kind : `${region} ${text}`, { kind, severity, region, text, runbook })
    }
  }
  return SEVERITIES.flatMap((wanted) => [...problems.values()].filter(({ severity }) => severity === wanted))
}

/** What the map of another region shows. An old one proves nothing. */
export function seenInMap(counts: RegionCounts | undefined): Impairment[] {
  if (counts === undefined || counts.ageMs > MAP_OLD_MS) return []
  const { nodes, nodesUp, shardsLeaderless } = counts
  return [
    ...(shardsLeaderless === 0
      ? []
      : [impairment('shards-leaderless', `${counted(shardsLeaderless, 'shard')} without a leader`)]),
    ...(nodesUp === nodes ? [] : [impairment('nodes-down', `${nodes - nodesUp} of ${counted(nodes, 'node')} down`)]),
  ]
}

/** What is wrong with this server itself. */
export function ofServer({ server, globalView, regionView, sideDuties }: ViewParts): Impairment[] {
  const unreadable = globalView.unreadable.size + regionView.unreadable.size
  return [
    ...(unreadable === 0
      ? []
      : [impairment('records-unreadable', `${server} cannot read ${counted(unreadable, 'stored record')}`)]),
    ...sideDuties
      .failing()
      .map(({ duty, failingMs, reason }) =>
        impairment('duty-failing', `${server}: side duty "${duty}" has failed for ${formatMs(failingMs)}: ${reason}`),
      ),
  ]
}

export function ofCluster({ globalView, nodesOf, tableWatch }: ViewParts): Impairment[] {
  const versions = new Set(
    [...globalView.regions.values()].flatMap((record) => versionsIn(record, nodesOf(record.region))),
  )
  const pause = pauseOf(globalView)
  const pooled = [...globalView.regions.keys()].flatMap((region) =>
    [...(nodesOf(region) ?? [])].filter(({ pool }) => pool !== undefined),
  )
  return [
    ...(pause === undefined ? [] : [impairment('takeovers-paused', pauseText(pause))]),
    ...globalView.subjects.values().flatMap(ofRollout),
    ...(tableWatch?.findings ?? []),
    ...pooled.flatMap((node) => unknownPeersText(node, pooled) ?? []).map((text) => impairment('peer-unknown', text)),
    ...(versions.size < 2
      ? []
      : [impairment('versions-differ', `versions differ: ${[...versions].toSorted().join(', ')}`)]),
  ]
}

function ofRollout(record: SubjectRecord): Impairment[] {
  const { subject, state, active, note } = record
  if (state === 'halted') return [impairment('rollout-halted', `the rollout of ${subject} has halted: ${note}`)]
  if (!isUnfinished(record)) return []
  const text = `${versionText(active)} of ${subject} is unfinished, so its nodes may differ. Finish it: meridian rollout start ${subject}`
  return [impairment('rollout-halted', text)]
}

const nodeVersions = new WeakMap<Iterable<NodeRecord>, readonly string[]>()

function versionsIn(record: RegionRecord, nodes: Iterable<NodeRecord> = []): string[] {
  const ofNodes = getOrInsert(nodeVersions, nodes, () => [
    ...new Set(processesOf({ ...record, servers: [] }, nodes).map(({ version }) => version)),
  ])
  return [...processesOf(record, []).map(({ version }) => version), ...ofNodes]
}
