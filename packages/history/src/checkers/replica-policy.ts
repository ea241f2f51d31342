import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'
import { NS_PER_MS } from './run-facts.ts'

/** A controller decides by what nodes told it a moment ago. So a replica is in sync if it lacks only writes of this last time. */
const IN_SYNC_MS = 5000

/**
 * I40: replicas are distinct nodes. No move gives up a zone that has a node without faults. When a new set of replicas begins to
 * count, a write quorum of it has the acknowledged writes on disk.
 */
export function checkReplicaPolicy(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const nodes = eventsOf(history, 'node.final')
  const struck = new Set(eventsOf(history, 'fault.on').map(({ target }) => target))
  const sound = new Set(nodes.filter(({ node }) => !struck.has(`node:${node}`)).map(({ zone }) => zone))
  const zonesOf = (set: readonly string[]) =>
    new Set(nodes.filter(({ node }) => set.includes(node)).map(({ zone }) => zone))
  const writes = eventsOf(history, 'node.serve').filter(({ mode }) => mode.startsWith('write'))
  const logs = Map.groupBy(eventsOf(history, 'disk.log'), ({ replica, shard }) => `${replica} ${shard}`)
  const last = new Map<string, EventOf<'e.commit'>>()
  let moves = 0
  for (const commit of eventsOf(history, 'e.commit')) {
    const { region, shard, gen, replicas, page, rev, t } = commit
    const complain = (text: string) =>
      findings.violation(`shard ${shard} on ${replicas.join(', ')} at revision ${rev}: ${text}`)
    const before = last.get(`${region} ${shard}`)
    last.set(`${region} ${shard}`, commit)
    if (new Set(replicas).size < replicas.length) complain('a node is named twice')
    if (before?.gen !== gen || before.replicas.join() === replicas.join()) continue
    moves += 1
    const [had, has] = [zonesOf(before.replicas), zonesOf(replicas)]
    const left = [...had].find((zone) => sound.has(zone) && !has.has(zone))
    if (left !== undefined && has.size < Math.min(had.size, replicas.length)) complain(`it has left zone ${left}`)
    if (page === 'standby') continue
    const needed = writes
      .filter(
        (write) => write.shard === shard && write.own.startsWith(`g${gen}.`) && write.t < t - IN_SYNC_MS * NS_PER_MS,
      )
      .reduce((most, { idx }) => Math.max(most, Number(idx)), 0)
    const synced = replicas.filter(
      (node) => Number(logs.get(`${node} ${shard}`)?.findLast((log) => log.t <= t)?.last ?? 0) >= needed,
    )
    if (synced.length * 2 <= replicas.length) complain(`only ${synced.length} of them had entry ${needed}`)
  }
  if (moves === 0) findings.gap('no replica moved')
  return findings.verdict(`${moves} moves kept their zones, and a write quorum in sync`, { moves })
}
