import { TenantRowsServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { cutText, isDatabaseAgent, isMeridianError, messageOf, nodeRefusal, refusalText } from '@meridian/topology'
import type { NodeRecord, RegionId } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { impairment } from './impairments.ts'
import type { Impairment } from './impairments.ts'
import { MAP_OLD_MS } from './region-health.ts'
import type { DatabaseTrouble } from './region-health.ts'

// Names the cause when a PostgreSQL database does not work. The region sees only that its agent has stopped renewing, although
// it may be the database that is down. So this watch asks the agent. It asks only while the agent counts as down, and after
// each of its registrations, which follow every promotion. A healthy cluster therefore makes no calls.

const LOOK_EVERY_MS = 1000
const ASK_MS = 2000
const REASON_CHARS_MAX = 300

type Parts = Pick<ServerParts, 'region' | 'globalView' | 'nodesOf' | 'others' | 'pool' | 'clock'>

/** What an agent has last answered, and in which of its registrations. */
interface Answer {
  readonly nodeEpoch: NodeRecord['nodeEpoch']
  readonly finding: Impairment | undefined
}

const keyOf = ({ region, nodeId }: NodeRecord): string => `${region} ${nodeId}`
const nameOf = ({ pool, region }: NodeRecord): string => `the database of ${pool} in ${region}`

const databaseDown = (node: NodeRecord, reason: string): Impairment =>
  impairment(
    'database-down',
    `${nameOf(node)} is down, and its agent is running (${cutText(reason, REASON_CHARS_MAX)}). ` +
      'Start PostgreSQL, or promote its physical standby. Until then, or until another region has taken over, its tenants are not served',
  )

const promoted = (node: NodeRecord, wallMs: number): Impairment =>
  impairment(
    'database-promoted',
    `${nameOf(node)} was promoted after ${new Date(wallMs).toISOString().slice(0, 19)}Z, and replication with the other regions is ` +
      'being set up again. Global writes and unique values may wait or fail meanwhile. Commits that the former primary had sent ' +
      'nowhere are lost. For those that another region had received, see: meridian quarantine list',
  )

function agentDown(node: NodeRecord, reason: string): Impairment {
  const refusal = nodeRefusal(node)
  const why = refusal === undefined || refusal === 'old-disk' ? reason : refusalText(refusal)
  return impairment(
    'agent-down',
    `${node.nodeId}, the agent of ${nameOf(node)}, is down (${cutText(why, REASON_CHARS_MAX)}). ` +
      'Check that it runs and can log in, and that its database is up',
  )
}

export class DatabaseWatch {
  readonly #server: Parts
  #answers = new Map<string, Answer>()

  constructor(server: Parts) {
    this.#server = server
  }

  /** One entry for each database of the region that is down or recovers from a promotion, or whose agent is down. */
  troublesIn(region: RegionId): DatabaseTrouble[] {
    return this.#agentsIn(region).flatMap((node) => {
      const { finding } = this.#answers.get(keyOf(node)) ?? {}
      const isNodeDown = node.status === 'down'
      const cause = finding ?? (isNodeDown ? agentDown(node, 'it has stopped renewing its lease') : undefined)
      return cause === undefined || (cause.kind === 'agent-down' && !isNodeDown) ? [] : { cause, isNodeDown }
    })
  }

  isDown(region: RegionId): boolean {
    return this.troublesIn(region).some(({ cause }) => cause.kind === 'database-down')
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, globalView } = this.#server
    for (; ; await clock.sleep(LOOK_EVERY_MS, signal)) {
      const nodes = [...globalView.regions.keys()].flatMap((region) => this.#agentsIn(region))
      const answers = nodes.map(async (node) => {
        const last = this.#answers.get(keyOf(node))
        const isWell = node.status === 'up' && last?.nodeEpoch === node.nodeEpoch && last.finding === undefined
        if (isWell) return [keyOf(node), last] as const
        return [keyOf(node), { nodeEpoch: node.nodeEpoch, finding: await this.#ask(node, signal) }] as const
      })
      this.#answers = new Map(await Promise.all(answers))
    }
  }

  /** The old map of another region proves nothing. */
  #agentsIn(region: RegionId): NodeRecord[] {
    const { nodesOf, others } = this.#server
    if (region !== this.#server.region && (others.ageMs(region) ?? Infinity) > MAP_OLD_MS) return []
    return [...(nodesOf(region) ?? [])].filter((node) => isDatabaseAgent(node) && node.duty !== 'decommissioned')
  }

  async #ask(node: NodeRecord, signal: AbortSignal): Promise<Impairment | undefined> {
    try {
      const agent = clientOf(TenantRowsServiceDefinition, this.#server.pool.channel(node.address))
      const { promotedWallMs } = await agent.describeTables({}, { timeoutMs: ASK_MS, signal })
      return promotedWallMs === undefined ? undefined : promoted(node, promotedWallMs)
    } catch (error) {
      signal.throwIfAborted()
      const isDatabaseDown = isMeridianError(error) && error.details['reason'] === 'database-down'
      return (isDatabaseDown ? databaseDown : agentDown)(node, messageOf(error))
    }
  }
}
