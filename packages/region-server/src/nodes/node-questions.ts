// Divides the connections to the nodes of a large region among its servers. The controller asks every node for its load, and every
// server asks every node for its positions. With 10,000 nodes, each server would keep 10,000 connections for that.
import { crc32 } from 'node:zlib'
import { NodeQuestionServiceDefinition } from '@meridian/protocol'
import type { AskNodeRequest, AskNodeResponse, GetLoadResponse, ShardPosition } from '@meridian/protocol'
import type { RegionView } from '@meridian/region'
import { clientOf, shardClient } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import { getOrInsert, isMeridianError, MeridianError, nodeId } from '@meridian/topology'
import type { NodeRecord, ShardId } from '@meridian/topology'

/** Time limit for one answer of a node, ms. The caller has a shorter one. */
const ASKED_MS_MAX = 5000
const NO_ANSWER: AskNodeResponse = { load: undefined, positions: undefined }

type Question = Partial<Omit<AskNodeRequest, 'nodeId'>>

export interface NodeQuestionsOptions {
  /** Of this server. */
  readonly address: string
  /** The addresses of all servers of the region. */
  readonly servers: readonly string[]
  readonly view: Pick<RegionView, 'nodes' | 'nodeRecords'>
  readonly pool: Pick<ChannelPool, 'channel'>
  /** See `isLargeRegion`. */
  readonly isLarge: () => boolean
}

export interface QuestionParts {
  readonly questions: NodeQuestions
}

/**
 * The questions that are repeated for all nodes. This server asks in the place of another that is down or too old, but not of one
 * whose answer is late: a slow node would then have to make a handshake with every server, and become slower still.
 */
export class NodeQuestions {
  readonly #options: NodeQuestionsOptions
  readonly #byAddress = new WeakMap<readonly NodeRecord[], ReadonlyMap<string, NodeRecord>>()

  constructor(options: NodeQuestionsOptions) {
    this.#options = options
  }

  /** The address of the server that asks this node. Named pools are asked directly, because the time of an answer counts as lag. */
  askerOf(node: NodeRecord): string {
    const { address, servers, isLarge } = this.#options
    return (isLarge() && node.pool === undefined ? servers[crc32(node.nodeId) % servers.length] : undefined) ?? address
  }

  async load(node: NodeRecord, large: readonly ShardId[], signal: AbortSignal): Promise<GetLoadResponse> {
    return present((await this.#ask(node.address, node, { load: { largeShardIds: [...large] } }, signal)).load)
  }

  /** @param address of a node of any region */
  async positions(address: string, shards: readonly ShardId[], signal: AbortSignal): Promise<readonly ShardPosition[]> {
    const node = this.#options.isLarge() ? this.#nodeAt(address) : undefined
    const question = { positions: { shardIds: [...shards], awaited: undefined } }
    return present((await this.#ask(address, node, question, signal)).positions).positions
  }

  /** For another server. The answer is empty if the node gives none. @throws MeridianError NODE_UNKNOWN */
  async answer(request: AskNodeRequest, signal: AbortSignal): Promise<AskNodeResponse> {
    const node = this.#options.view.nodes.get(nodeId(request.nodeId))?.node
    if (node === undefined)
      throw new MeridianError('NODE_UNKNOWN', `Node ${request.nodeId} is not registered in this region.`)
    return await this.#askDirectly(node.address, request, signal).catch((error: unknown) => {
      if (!isMeridianError(error)) throw error
      return NO_ANSWER
    })
  }

  #nodeAt(address: string): NodeRecord | undefined {
    const index = (nodes: readonly NodeRecord[]) => new Map(nodes.map((node) => [node.address, node]))
    return getOrInsert(this.#byAddress, this.#options.view.nodeRecords(), index).get(address)
  }

  async #ask(
    address: string,
    node: NodeRecord | undefined,
    question: Question,
    signal: AbortSignal,
  ): Promise<AskNodeResponse> {
    const { pool, address: own } = this.#options
    const asker = node === undefined ? own : this.askerOf(node)
    try {
      if (node !== undefined && asker !== own) {
        const request = { load: undefined, positions: undefined, ...question, nodeId: node.nodeId }
        const client = clientOf(NodeQuestionServiceDefinition, pool.channel(asker))
        return await client.askNode(request, { timeoutMs: ASKED_MS_MAX, signal })
      }
    } catch (error) {
      if (signal.aborted || !isMeridianError(error) || error.code === 'OUTCOME_UNKNOWN') throw error
    }
    return await this.#askDirectly(address, question, signal)
  }

  async #askDirectly(address: string, { load, positions }: Question, signal: AbortSignal): Promise<AskNodeResponse> {
    const channel = this.#options.pool.channel(address)
    const [client, call] = [shardClient(channel), { timeoutMs: ASKED_MS_MAX, signal }]
    try {
      return {
        load: load && (await client.getLoad(load, call)),
        positions: positions && (await client.getPositions(positions, call)),
      }
    } catch (error) {
      // After the loss of a zone, each server would dial thousands of dead nodes every second.
      if (this.#options.isLarge()) channel.stopRedialling?.()
      throw error
    }
  }
}

function present<T>(answer: T | undefined): T {
  if (answer === undefined) throw new MeridianError('UNAVAILABLE', 'the node has not answered the server that asked it')
  return answer
}
