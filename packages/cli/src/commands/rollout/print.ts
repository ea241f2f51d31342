import type {
  Rollout,
  RolloutRangeStatus,
  RolloutRegionStatus,
  RolloutTargetStatus,
  SubjectVersion,
} from '@meridian/protocol'
import { versionText } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

const COUNTED = ['done', 'working', 'failed', 'silent', 'waiting', 'absent', 'reading'] as const

const table = (titles: readonly string[], rows: readonly (readonly string[])[], layout: Layout): string[] =>
  tableLines(
    titles.map((title, at) => ({ title, wrap: at === titles.length - 1 })),
    rows.map((row) => row.map(printable)),
    layout,
  )

const versionCell = (version: SubjectVersion | undefined): string =>
  version === undefined ? '?' : version.number === 0 ? '-' : versionText(version).replace('version ', '')

export const isUnderWay = ({ state }: Rollout): boolean => ['running', 'paused', 'halted'].includes(state)

function whereText(rollout: Rollout): string {
  const { state, stage, next, wave, waves, canary } = rollout
  if (!isUnderWay(rollout) || next === undefined) return state
  const where = wave === 0 ? canary && `, canary ${canary}` : `, wave ${wave} of ${waves.length} (${waves.join(', ')})`
  return `${state}: ${stage} ${stage === 'revert' ? 'to ' : ''}${versionText(next)}${stage === 'expand' ? where : ''}`
}

export const rolloutListLines = (rollouts: readonly Rollout[], layout: Layout): string[] =>
  table(
    ['subject', 'active', 'wanted', 'last rollout'],
    rollouts.map((each) => [
      each.subject,
      versionCell(each.active),
      versionCell(each.checkOnly ? each.active : each.wanted),
      whereText(each),
    ]),
    layout,
  )

/** @param isPlanned it is the result of a dry run */
export function rolloutLines(rollout: Rollout, isPlanned = false): string[] {
  const { subject, active, wanted, operation, note, without } = rollout
  return [
    `${subject}: ${active === undefined ? '?' : versionText(active)} is active`,
    `${rollout.checkOnly ? 'check' : 'rollout'}${operation && ` ${operation}`}${wanted === undefined ? '' : ` of ${versionText(wanted)}`}: ${isPlanned ? 'would be ' : ''}${whereText(rollout)}`,
    ...(note === '' ? [] : [note]),
    ...(without.length === 0 ? [] : [`passed over: ${without.join(', ')}. A lost region catches up when it returns`]),
  ].map(printable)
}

export const regionLines = (regions: readonly RolloutRegionStatus[], layout: Layout): string[] => [
  ...table(
    ['region', ...COUNTED],
    regions.map(({ region, counts }) => [region, ...COUNTED.map((state) => String(counts?.[state] ?? '?'))]),
    layout,
  ),
  ...regions.flatMap(({ region, error }) => (error === '' ? [] : printable(`${region} did not answer: ${error}`))),
]

export const targetLines = (targets: readonly RolloutTargetStatus[], layout: Layout): string[] =>
  table(
    ['region', 'target', 'state', 'has', 'note'],
    targets.map(({ region, target, state, has, error, progress }) => [
      region,
      target,
      state,
      versionCell(has),
      ['failed', 'silent', 'reading'].includes(state) ? error : progress || (error && `had failed: ${error}`),
    ]),
    layout,
  )

export const rangeLines = (ranges: readonly RolloutRangeStatus[], layout: Layout): string[] =>
  table(
    ['region', 'range', 'role', 'state', 'shards done', 'failure'],
    ranges.flatMap(({ region, rangeId, role, state, shards, doneShards, failures }) => {
      const causes = failures.map(({ shardId, nodeId, error }) => `shard ${shardId} on ${nodeId}: ${error}`)
      return (causes.length === 0 ? [''] : causes).map((cause) => [
        region,
        String(rangeId),
        role,
        state,
        `${doneShards} of ${shards}`,
        cause,
      ])
    }),
    layout,
  )
