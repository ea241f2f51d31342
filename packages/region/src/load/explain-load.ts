import { allowedRegions, counted, formatBounds, formatByteSize, formatMs, loadPolicyOf } from '@meridian/topology'
import type { NodeId, RangeDescriptor } from '@meridian/topology'
import type { Finding } from '../explain/explain.ts'
import type { RangeFigures } from './load-keeper.ts'
import type { LoadSurvey } from './load-survey.ts'
import { excessOf, mergeRule } from './resize-plan.ts'
import { rateText } from './shard-load.ts'
import type { ShardLoad } from './shard-load.ts'
import { NORMAL_AFTER } from './slow-nodes.ts'

const UNMEASURED: Finding = { about: 'load', says: 'not measured yet' }
const UNTOLD: Finding = { about: 'load', says: 'not known: its nodes do not report it' }
const VACANT: Finding = { about: 'load', says: 'none: it has no shards before meridian range open' }

const loadOf = (requestsPerS: number, bytes: number): Finding => ({
  about: 'load',
  says: `${rateText(requestsPerS)}, ${formatByteSize(bytes)}`,
})

/** @param held why nothing may change by itself now */
export function explainShardLoad(
  load: ShardLoad | undefined,
  range: RangeDescriptor,
  held: string | undefined,
): Finding[] {
  if (load === undefined) return [UNMEASURED]
  const splits = excessOf(load, range).map(({ by, key, why }) => {
    const useless = by === 'requests' && key === undefined
    const obstacle = useless ? 'most requests are for one key, or for keys that only rise' : held
    return { about: 'split', says: obstacle === undefined ? `is next: ${why}` : `${why}; not split: ${obstacle}` }
  })
  return [loadOf(load.requestsPerS, load.counts.bytes), ...splits]
}

export function explainNodeLoad(id: NodeId, { nodes, slow }: Pick<LoadSurvey, 'nodes' | 'slow'>): Finding[] {
  const [figures, slowness] = [nodes.get(id), slow.get(id)]
  const findings: Finding[] = []
  if (figures === undefined) findings.push(UNMEASURED)
  else {
    const { requestsPerS, bytes, cores, syncMs, answerMs } = figures
    findings.push(
      {
        about: 'load',
        says: `${loadOf(requestsPerS, bytes).says} in the shards that it leads; ${cores.toFixed(2)} cores`,
      },
      { about: 'speed', says: `a write to its disk took ${formatMs(syncMs)}, its answer ${formatMs(answerMs)}` },
    )
  }
  if (slowness !== undefined) {
    const until = counted(NORMAL_AFTER - slowness.normal, 'normal measurement')
    findings.push({ about: 'slow', says: `${slowness.evidence}. It may lead again after ${until}` })
  }
  return findings
}

function explainResidency(range: RangeDescriptor): Finding[] {
  const allowed = allowedRegions(range)
  if (allowed === undefined) return []
  const { owner, standbys, spares = [], demandRegions = [] } = range
  const passed = [...new Set([...spares, ...demandRegions])].filter((region) => !allowed.includes(region))
  const says = [
    `only ${allowed.join(', ')}`,
    ...(standbys.length === 0 ? [`it has no standby there, so it stays unavailable while ${owner} is lost`] : []),
    ...(passed.length === 0 ? [] : [`its policy names ${passed.join(', ')}, where it never goes`]),
  ]
  return [{ about: 'residency', says: says.join('; ') }]
}

/** @param held why nothing may change by itself now */
export function explainRange(
  range: RangeDescriptor,
  sums: RangeFigures | undefined,
  held: string | undefined,
  tellsLoad = true,
): Finding[] {
  const figures = tellsLoad ? sums : undefined
  const unknown = tellsLoad ? UNMEASURED : UNTOLD
  const { owner, status, generation, operation, standbys } = range
  const { splitBytes, splitRequests, demandRegions } = loadPolicyOf(range)
  const limits = [splitBytes > 0 && formatByteSize(splitBytes), splitRequests > 0 && rateText(splitRequests)].filter(
    Boolean,
  )
  const findings: Finding[] = [
    { about: 'range', says: `${range.rangeId} of ${range.keyspace}, ${formatBounds(range)}` },
    { about: 'owner', says: `${owner}, ${status}, generation ${generation}; last changed by ${operation}` },
    { about: 'standbys', says: standbys.join(', ') || 'none' },
    ...explainResidency(range),
    figures === undefined ? (status === 'vacant' ? VACANT : unknown) : loadOf(figures.requestsPerS, figures.bytes),
    {
      about: 'split',
      says: limits.length === 0 || !tellsLoad ? 'never by itself' : `shards above ${limits.join(' or ')}`,
    },
    { about: 'merge', says: mergeRule(range) },
    {
      about: 'transfer',
      says: demandRegions.length === 0 ? 'never by itself' : `by demand, to ${demandRegions.join(' or ')}`,
    },
  ]
  if (figures !== undefined) findings.push({ about: 'demand', says: figures.placement.why })
  for (const shard of figures?.hot ?? []) findings.push({ about: 'hot', says: `see meridian explain shard ${shard}` })
  if (held !== undefined) findings.push({ about: 'changes', says: `none by itself now: ${held}` })
  return findings
}
