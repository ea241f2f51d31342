import { withTimeLimit } from '@meridian/loop'
import { getOrInsert } from '@meridian/topology'
import type { OperationId, ShardId } from '@meridian/topology'
import type { MovePace } from './move-pace.ts'
import type { RunningTransfer } from './running-transfer.ts'
import { freezeOf } from './transfer-findings.ts'
import type { TransferDriverOptions } from './transfer-ports.ts'
import type { TransferEffect } from './transfer-state.ts'

/** How long to wait for a node's answer, ms. */
const ASK_MS_MAX = 2000
/** Nodes take no more in one question. */
const SHARDS_MAX = 4096

type Ask = Exclude<TransferEffect, { kind: 'command' }>

interface Question extends Pick<Ask, 'kind' | 'node'> {
  /** In `RunningTransfer.asked`. */
  readonly name: string
  readonly beat: number
  /** Undefined before the freeze. */
  readonly freeze: OperationId | undefined
  readonly compareFor: OperationId | undefined
  readonly shards: ShardId[]
  readonly askers: Map<RunningTransfer, readonly ShardId[]>
}

/** The questions of one round. Transfers that want the same of a node share one. */
export class Questions {
  readonly #questions = new Map<string, Question>()
  readonly #nowMs: number
  readonly #beat: number

  /** @param beat that of the transfers that are not frozen */
  constructor(nowMs: number, beat: number) {
    this.#beat = beat
    this.#nowMs = nowMs
  }

  /** A transfer asks each node one question at a time, and once in a beat. All have the same beats, so they ask together. */
  add(transfer: RunningTransfer, { kind, node, shards }: Ask): void {
    const freeze = transfer.isFrozen ? freezeOf(transfer.entry) : undefined
    const compareFor = transfer.isFrozen ? undefined : transfer.compareFor
    // A question from before the freeze must not delay the next one.
    const name = [kind, node.nodeId, freeze, compareFor].join(' ')
    const beat = transfer.isFrozen ? Math.floor(this.#nowMs / transfer.everyMs) : this.#beat
    if (beat <= (transfer.asked.get(name) ?? -Infinity)) return
    let key = name
    while ((this.#questions.get(key)?.shards.length ?? -Infinity) + shards.length > SHARDS_MAX) key += '+'
    const blank = (): Question => ({ kind, node, name, beat, freeze, compareFor, shards: [], askers: new Map() })
    const question = getOrInsert(this.#questions, key, blank)
    question.shards.push(...shards)
    question.askers.set(transfer, shards)
    transfer.asked.set(name, Infinity)
  }

  /** Tells each transfer its answers. @param onEnd called after each question */
  async ask(options: TransferDriverOptions, pace: MovePace, onEnd: () => void, signal: AbortSignal): Promise<void> {
    const { clock, log } = options
    const askOne = async (question: Question): Promise<void> => {
      try {
        await withTimeLimit(clock, ASK_MS_MAX, (late) => answer(options, question, late), signal)
      } catch (error) {
        // The driver goes on asking this node until a time limit of the transfer ends that.
        if (!signal.aborted) log.debug({ err: error, node: question.node }, 'a node did not answer')
      }
      // During a freeze, a node holds its answer back on purpose.
      if (question.freeze === undefined) pace.took(`node ${question.node.nodeId}`, clock.nowMs() - this.#nowMs)
      for (const transfer of question.askers.keys()) transfer.asked.set(question.name, question.beat)
      onEnd()
    }
    await Promise.all(this.#questions.values().map(askOne))
  }
}

async function answer({ ports, clock }: TransferDriverOptions, question: Question, signal: AbortSignal): Promise<void> {
  const { kind, node, freeze, compareFor, shards, askers } = question
  if (kind === 'ask-barriers' && freeze !== undefined) {
    const barriersOf = byShard(await ports.askBarriers(node, freeze, shards, signal))
    for (const [transfer, asked] of askers) transfer.tell({ kind: 'barriers', barriers: barriersOf(asked) })
    return
  }
  const awaited = [...askers].flatMap(([{ state }, asked]) => asked.flatMap((shard) => state.barriers.get(shard) ?? []))
  const sentMs = clock.nowMs()
  const positionsOf = byShard(await ports.askPositions(node, shards, signal, awaited, compareFor))
  for (const [transfer, asked] of askers) {
    if (freeze === undefined) transfer.roundTripsMs.set(node.nodeId, clock.nowMs() - sentMs)
    transfer.tell({ kind: 'positions', node: node.nodeId, asked, positions: positionsOf(asked) })
  }
}

function byShard<T extends { readonly shardId: ShardId }>(answers: readonly T[]): (asked: readonly ShardId[]) => T[] {
  const found = Map.groupBy(answers, ({ shardId }) => shardId)
  return (asked) => asked.flatMap((shard) => found.get(shard) ?? [])
}
