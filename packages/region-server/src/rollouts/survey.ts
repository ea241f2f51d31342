import type { GlobalView } from '@meridian/global'
import type {
  RolloutRangeStatus,
  RolloutTargetStatus,
  SurveyRegionRequest,
  SurveyRegionResponse,
} from '@meridian/protocol'
import type { RegionView } from '@meridian/region'
import { cutText, factsOf, keyspaceOfSubject, nodesOfShard, rangeIsOpen, shardAt, shardCount } from '@meridian/topology'
import type { Page, RangeDescriptor, RegionId, SubjectRecord } from '@meridian/topology'
import { shortened } from './decide.ts'
import { causeOf, stateOf } from './target-state.ts'
import type { TargetFacts, TargetState } from './target-state.ts'

const CAUSES_MAX = 3
/** A list ends after so many bytes, so that a page of all regions fits into a message. */
const LIST_BYTES_MAX = 1024 * 1024

export interface SurveySources {
  readonly region: RegionId
  readonly globalView: Pick<GlobalView, 'ranges'>
  readonly regionView: Pick<RegionView, 'pages'>
}

interface Judged extends TargetFacts {
  readonly state: TargetState
  readonly cause: string
}

type ListRequest = Pick<SurveyRegionRequest, 'list' | 'after' | 'limit' | 'state'>

/** What a region says about a rollout. Without a list, it takes one step for each target, and none for a shard. */
export function surveyOf(
  sources: SurveySources,
  record: SubjectRecord,
  targets: readonly TargetFacts[],
  request: ListRequest,
): Omit<SurveyRegionResponse, 'revision' | 'hasTexts'> {
  const { region } = sources
  const counts = { done: 0, working: 0, failed: 0, silent: 0, waiting: 0, absent: 0, reading: 0 }
  const judged = targets.map((target): Judged => {
    const state = stateOf(record, region, target)
    counts[state] += 1
    return { ...target, state, cause: causeOf(record, state, target) }
  })
  const causes = (of: TargetState): string[] =>
    judged
      .filter(({ state }) => state === of)
      .slice(0, CAUSES_MAX)
      .map(({ id, cause }) => `${id}: ${shortened(cause, 300)}`)
  const listed = request.list === 'targets' ? pageOf(targetRows(region, judged, request.after), request) : undefined
  const ranges =
    request.list === 'ranges' ? pageOf(rangeRows(sources, record, judged, request.after), request) : undefined
  return {
    counts,
    canary: judged.find(({ state }) => state === 'done')?.id ?? '',
    failures: causes('failed'),
    silences: causes('silent'),
    targets: listed?.rows ?? [],
    ranges: ranges?.rows ?? [],
    moreAfter: (listed ?? ranges)?.moreAfter ?? '',
  }
}

function pageOf<Row extends { readonly state: string }>(
  all: Iterable<readonly [place: string, row: Row]>,
  { limit, state }: ListRequest,
): { rows: Row[]; moreAfter: string } {
  const rows: Row[] = []
  let [bytes, last] = [0, '']
  for (const [place, row] of all) {
    if (state !== '' && row.state !== state) continue
    if (rows.length >= limit || bytes > LIST_BYTES_MAX) return { rows, moreAfter: last }
    rows.push(row)
    bytes += Buffer.byteLength(JSON.stringify(row))
    last = place
  }
  return { rows, moreAfter: '' }
}

function targetRows(region: RegionId, judged: readonly Judged[], after: string): [string, RolloutTargetStatus][] {
  return judged
    .filter(({ id }) => id > after)
    .toSorted((a, b) => (a.id < b.id ? -1 : 1))
    .map(({ id, state, cause, report }) => [
      id,
      {
        region,
        target: id,
        state,
        has: report?.has,
        error: cause,
        details: report?.details ?? {},
        progress: report?.progress ?? '',
      },
    ])
}

function* rangeRows(
  { region, globalView, regionView }: SurveySources,
  record: SubjectRecord,
  judged: readonly Judged[],
  after: string,
): Generator<[string, RolloutRangeStatus]> {
  const keyspace = keyspaceOfSubject(record.subject)
  const nodes = new Map(judged.map((each) => [each.id, each]))
  for (const range of keyspace === undefined ? [] : globalView.ranges.list(keyspace)) {
    // Never empty, which would mean the beginning.
    const place = `k${Buffer.from(range.start, 'latin1').toString('hex')}`
    if (place <= after || !rangeIsOpen(range) || (range.owner !== region && !range.standbys.includes(region))) continue
    yield [place, rangeStatus(region, range, regionView.pages.get(range.rangeId)?.page, record, nodes)]
  }
}

function rangeStatus(
  region: RegionId,
  { rangeId, owner, generation }: RangeDescriptor,
  page: Page | undefined,
  { next }: SubjectRecord,
  nodes: ReadonlyMap<string, Judged>,
): RolloutRangeStatus {
  const row = { region, rangeId, role: owner === region ? 'owner' : 'standby', failures: [] }
  if (page?.generation !== generation) return { ...row, state: 'pending', shards: 0, doneShards: 0 }
  const shards = shardCount(page)
  const isDone = (node: Judged | undefined): boolean =>
    node?.state === 'done' && node.report?.has?.digest === next.digest
  if (
    factsOf(page)
      .held.keys()
      .every((id) => isDone(nodes.get(id)))
  )
    return { ...row, state: 'done', shards, doneShards: shards }
  const failures: RolloutRangeStatus['failures'] = []
  let doneShards = 0
  for (let index = 0; index < shards; index += 1) {
    const shard = shardAt(page, index)
    const { shardId } = shard
    const present = nodesOfShard(shard)
      .map((id) => nodes.get(id))
      .filter((node) => node?.state !== 'absent')
    let lacking = present.length === 0 ? 1 : 0
    for (const node of present.filter((each) => !isDone(each))) {
      const named = node?.report?.failedShards ?? []
      const error = named.length === 0 ? node?.cause : named.find((each) => each.shardId === shardId)?.error
      if (node?.state !== 'failed' || error !== undefined || node.report?.stage === 'check') lacking += 1
      if (node?.state === 'failed' && error !== undefined)
        failures.push({ shardId, nodeId: node.id, error: cutText(error, 200) })
    }
    if (lacking === 0) doneShards += 1
  }
  return {
    ...row,
    state: failures.length > 0 ? 'failed' : doneShards === shards ? 'done' : 'pending',
    shards,
    doneShards,
    failures,
  }
}
