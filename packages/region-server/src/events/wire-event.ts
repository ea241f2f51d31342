import type { ClusterEvent } from '@meridian/protocol'
import { counted } from '@meridian/topology'
import type { EventFacts } from './event-records.ts'

/** An event as readers and webhooks get it. */
export function toWireEvent(id: string, facts: EventFacts): ClusterEvent {
  const { type, wallMs, region = '', operation = '', kind = '', phase = '', subject = '', note = '' } = facts
  const { from = '', to = '', count = 0, more = false, left = 0, ranges = [], shards = [], nodes = [] } = facts
  return {
    id,
    type,
    timestamp: new Date(wallMs).toISOString(),
    summary: summaryOf(facts),
    data: {
      region,
      operation,
      kind,
      phase,
      subject,
      note,
      from,
      to,
      count,
      more,
      left,
      ranges: [...ranges],
      shards: [...shards],
      nodes: [...nodes],
    },
  }
}

function summaryOf(facts: EventFacts): string {
  const { type, region = '', from, to, count = 0, left = 0, more, ranges, shards, nodes, note = '' } = facts
  const [[range] = [], [shard] = []] = [ranges, shards]
  const why = note === '' ? '' : `: ${note}`
  const who = `${count === 1 ? `node ${nodes?.[0]}` : counted(count, 'node')} in ${region}`
  switch (type) {
    case 'region.lost':
      return `${region} is lost: it does not renew its lease`
    case 'region.failed_over':
      return `an operator failed ${region} over`
    case 'region.returned':
      return `${region} has its lease again`
    case 'region.removed':
      return `${region} was removed from the cluster`
    case 'region.global_lost':
      return `${region} does not reach the global tier: that has no majority, or the region is cut off`
    case 'region.global_returned':
      return `${region} reaches the global tier again`
    case 'takeover.braked':
      return `the ranges of ${region} are not taken over${why}`
    case 'takeover.ended':
      return `the takeover of ${region} has ended: ${counted(count, 'range')} moved, ${left} left`
    case 'owner.changed':
      return `${count === 1 ? `range ${range?.rangeId} of ${range?.keyspace}` : counted(count, 'range')} moved from ${from} to ${to}`
    case 'leader.changed':
      return count === 1 && more !== true
        ? `${shard?.to} leads shard ${shard?.shardId}`
        : `new leaders for ${more === true ? 'more than ' : ''}${counted(count, 'shard')} in ${region}`
    case 'node.dead':
      return `${who} stopped answering`
    case 'node.stopped':
      return `${who} shut down`
    case 'node.returned':
      return `${who} came back`
    case 'database.forced_open':
      return `the database of ${facts.subject} was forced open ${note}`
    case 'database.forced_ended':
      return `the database of ${facts.subject} is no longer forced open${why}`
    case 'operation.ended':
      return `${operationText(facts)} is done${left > 0 ? `, ${counted(left, 'range')} left` : ''}`
    case 'operation.failed':
      return `${operationText(facts)} ${facts.phase === 'aborted' ? 'was aborted' : 'failed'}${why}`
    case 'rollout.halted':
      return `${operationText(facts)} is halted${why}`
    case 'events.lost':
      return `events${region === '' ? '' : ` of ${region}`} may be missing${why}`
    default:
      return `${type}${why}`
  }
}

function operationText({ kind = 'operation', operation, subject, region, from, to }: EventFacts): string {
  const what = subject ?? region ?? (from === undefined ? '' : `${from} to ${to}`)
  return `${kind} ${operation}${what === '' ? '' : ` (${what})`}`
}
