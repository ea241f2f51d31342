import {
  canGetReplicas,
  counted,
  formatMs,
  hasQuorum,
  isDatabaseAgent,
  nodeRefusal,
  nodesById,
  nodeSchemaObjection,
  nodesIn,
  poolOfShard,
  refusalText,
} from '@meridian/topology'
import type { NodeId, NodeRecord, Page, SchemaDemand, ShardId } from '@meridian/topology'
import { reasonOf } from '../balance/balance-plan.ts'
import type { BalanceOutlook } from '../balance/balancer.ts'
import type { ControllerHealth } from '../controller/controller-health.ts'
import { suspectsOf, suspectText } from '../replica-move/move-planner.ts'
import { COUNT_MOVE, isOver, moveReason } from '../replica-move/move-record.ts'
import type { ReplicaMove } from '../replica-move/move-record.ts'
import type { RegionView } from '../region-view.ts'
import type { Decision } from './recent-decisions.ts'

/** Everything that the explanations use. All of it comes from the functions that decide. */
export interface ExplainSight {
  readonly view: Pick<RegionView, 'shard'>
  readonly nodes: readonly NodeRecord[]
  readonly moves: readonly ReplicaMove[]
  readonly health: ControllerHealth
  readonly balance: BalanceOutlook
  /** Replicas that each shard of a page is to have. */
  readonly wanted: (page: Page) => number
  /** Absent: no range has a schema. */
  readonly demandOf?: (page: Page) => SchemaDemand
  readonly wallMs: number
  /** Nodes that may still answer reads of a shard without a leader (R6). */
  readonly suspects: (shard: ShardId) => readonly NodeId[]
  /** What a replica move waits for. */
  readonly moveWaits: (move: ReplicaMove) => string
}

/** One fact, such as `replicas: 3 wanted, 2 up: node eu-n3 is down`. */
export interface Finding {
  readonly about: string
  readonly says: string
}

export interface Explanation {
  readonly findings: readonly Finding[]
  /** Oldest first. */
  readonly decisions: readonly Decision[]
}

/** The replica moves of a shard, or from and to a node. Their records outlive the controller. */
export function moveDecisions(id: ShardId | NodeId, moves: readonly ReplicaMove[]): Decision[] {
  return moves.flatMap((move) => {
    const { operation, shardId, from, to, phase, note, startedWallMs } = move
    // The `to` of a removal is any replica that stays.
    const isRemoval = operation.startsWith(COUNT_MOVE) && from !== to
    if (id !== shardId && id !== from && (isRemoval || id !== to)) return []
    const way = isRemoval ? `removed from ${from}` : from === to ? `added on ${to}` : `${from} -> ${to}`
    const end = note === '' ? phase : note.startsWith(phase) ? note : `${phase}, ${note}`
    return { wallMs: startedWallMs, what: `replica of shard ${shardId}: ${way} (${end})`, why: moveReason(move) }
  })
}

/** Why a shard has stopped, and what helps. */
export const STOPPED_ADVICE =
  'no majority of the replicas is up; start their nodes, or if the disks are lost: meridian region failover --even-alive'

/** The region cannot tell which of the two is down, and has no other node for the replicas of a database. */
const databaseDownText = (node: NodeId): string =>
  `the database of ${node}, or that agent, is down: meridian status says which`

/** Undefined if no page here has the shard. */
export function explainShard(id: ShardId, sight: ExplainSight): Finding[] | undefined {
  const found = sight.view.shard(id)
  if (found === undefined) return undefined
  const { nodes, moves, balance, health, wanted } = sight
  const { shard, stored } = found
  const { page } = stored
  const known = nodesById(nodes)
  const findings: Finding[] = []
  const tell = (about: string, says: string): void => void findings.push({ about, says })
  const isUp = (node: NodeId): boolean => known.get(node)?.status === 'up'
  const demand: SchemaDemand = sight.demandOf?.(page) ?? page
  const lackOf = (node: NodeId): string | undefined => nodeSchemaObjection(known.get(node), demand)

  if (page.role === 'standby') tell('leader', 'none here: another region owns the range, and this one holds a copy')
  else if (shard.status === 'assigned') tell('leader', `node ${shard.leader}, since epoch ${shard.epoch}`)
  else if (!shard.replicas.some(isUp)) tell('leader', 'none: no replica is up')
  else if (shard.replicas.filter(isUp).every(lackOf))
    tell('leader', 'none: no replica that is up has the schema version')
  else {
    const suspects = sight.suspects(id)
    const why = suspects.length === 0 ? 'it gets one next' : `${suspects.join(', ')} may still answer reads`
    tell('leader', `none: ${why}`)
  }
  if (page.freeze !== undefined) tell('writes', `none for a moment: ${page.freeze.operation} moves the range`)
  if (demand.minSchema !== undefined) {
    tell('schema', `a leader needs version ${demand.minSchema.version}`)
    for (const node of shard.replicas.filter(lackOf)) tell('schema', `node ${node} ${lackOf(node)}`)
  }

  const peers = nodesIn(nodes, poolOfShard(nodes, shard))
  const up = shard.replicas.filter(isUp).length
  tell('replicas', `${wanted(page)} wanted, ${up} up: ${shard.replicas.join(', ')}`)
  const own = moves.filter((each) => each.shardId === id && !isOver(each))
  const agent = shard.replicas.flatMap((node) => known.get(node) ?? []).find(isDatabaseAgent)
  if (agent?.status === 'down') tell(page.role === 'owner' ? 'writes' : 'replicas', databaseDownText(agent.nodeId))
  else if (page.role === 'owner' && !hasQuorum(shard, isUp)) tell('writes', `none, and no repair: ${STOPPED_ADVICE}`)
  else {
    for (const says of shard.replicas.flatMap((node) => downText(node, health) ?? [])) tell('replicas', says)
    const free = peers.filter((node) => canGetReplicas(node) && !shard.replicas.includes(node.nodeId))
    const suspects = suspectsOf(moves, sight.wallMs)
    if (up < wanted(page) && own.length === 0 && free.every(({ nodeId }) => suspects.has(nodeId)))
      tell('replicas', free[0] === undefined ? 'no other node can take one: add a node' : suspectText(free[0].nodeId))
  }
  const zonesOf = (of: readonly NodeRecord[]): Set<string> => new Set(of.map(({ zone }) => zone))
  const zones = zonesOf(shard.replicas.flatMap((node) => known.get(node) ?? []))
  if (zones.size < shard.replicas.length) {
    const free = [...zonesOf(peers.filter(canGetReplicas))].filter((zone) => !zones.has(zone))
    const why =
      free.length === 0 ? 'no other zone has a node that is up and serving' : `${free.join(', ')} would be free`
    tell('zones', `${shard.replicas.length} replicas in ${counted(zones.size, 'zone')}: ${why}`)
  }
  for (const move of own) {
    tell('move', `from ${move.from} to ${move.to}, ${move.phase}: ${sight.moveWaits(move) || 'it goes on'}`)
  }

  const steps = [
    ...balance.replicas.steps.map((step) => ({ ...step, what: 'its replica' })),
    ...balance.leaders.steps.map((step) => ({ ...step, what: 'its leadership' })),
  ].filter(({ shardId }) => shardId === id)
  for (const step of steps) tell('balance', `${step.what} would go from ${step.from} to ${step.to}: ${reasonOf(step)}`)
  if (steps.length === 0) tell('balance', 'it stays: no other place would be better')
  else if (balance.waits !== undefined) tell('balance', `not balanced now: ${balance.waits}`)
  return findings
}

/** Why a node may stay far from its share. */
const UNEVEN = {
  replicas: 'because the spread of each shard over zones and hosts comes first',
  leaderships: 'because only replicas can lead, and wanted zones and busy shards come first',
}

/** Undefined if the region has no such node. */
export function explainNode(id: NodeId, sight: ExplainSight): Finding[] | undefined {
  const { nodes, moves, balance, health, wallMs } = sight
  const node = nodesById(nodes).get(id)
  if (node === undefined) return undefined
  const findings: Finding[] = []
  const tell = (about: string, says: string): void => void findings.push({ about, says })
  const isSuspect = suspectsOf(moves, wallMs).has(id)
  const duty = node.status === 'down' && node.duty === 'serving' ? '' : `, ${node.duty}`
  tell('state', `${node.status}${duty}, in zone ${node.zone}`)
  for (const { keyspace, version } of node.schemas ?? []) tell('schema', `it has version ${version} of ${keyspace}`)
  const refusal = nodeRefusal(node)
  if (refusal !== undefined) tell('state', refusalText(refusal))
  const down = isDatabaseAgent(node) && node.status === 'down' ? databaseDownText(id) : downText(id, health)
  if (down !== undefined) tell('state', down)
  const drain = health.drains.find(({ nodeId }) => nodeId === id)
  if (drain !== undefined) {
    const stop = drain.indispensable === 0 ? '' : `; ${counted(drain.indispensable, 'shard')} would stop without it`
    tell('drain', `it still leads ${counted(drain.led, 'shard')} and holds ${drain.held}${stop}`)
  }
  for (const [what, { loads, steps }] of [
    ['replicas', balance.replicas],
    ['leaderships', balance.leaders],
  ] as const) {
    const load = loads.get(id)
    if (load === undefined) continue
    const come = steps.filter(({ to }) => to === id).length
    const go = steps.filter(({ from }) => from === id).length
    const isEven = Math.abs(load.count - load.fair) <= Math.max(1, load.fair / 10)
    const stays = isEven ? 'it stays so' : isSuspect ? 'it stays so for now' : `it stays so, ${UNEVEN[what]}`
    const change = come + go === 0 ? stays : `${come} would come, and ${go} go`
    tell(what, `${load.count}, its fair share is ${load.fair.toFixed(1)}: ${change}`)
    if (come + go > 0 && balance.waits !== undefined) tell(what, `not balanced now: ${balance.waits}`)
  }
  if (!canGetReplicas(node)) tell('balance', 'it gets nothing: it is not up and serving')
  if (isSuspect) tell('balance', suspectText(id))
  return findings
}

function downText(node: NodeId, { down }: ControllerHealth): string | undefined {
  const found = down.find(({ nodeId }) => nodeId === node)
  if (found === undefined) return undefined
  if (found.replacedInMs === Infinity)
    return `node ${node} is down and keeps its replicas: too many nodes are down at once`
  const when = found.replacedInMs === 0 ? 'now, if another node can take them' : `in ${formatMs(found.replacedInMs)}`
  return `node ${node} is down: its replicas move to other nodes ${when}`
}
