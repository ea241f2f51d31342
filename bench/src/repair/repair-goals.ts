import type { Distribution } from '../distribution.ts'

/** The loss of a node. A megabyte is 10^6 bytes of values. */
export interface RepairFigures {
  readonly replicas: number
  readonly megabytes: number
  /** From SIGKILL until every shard has three replicas again. */
  readonly fromKillMs: number
  /** The same from the start of the first copy. */
  readonly copyMs: number
  /** What one link needs for so many bytes. */
  readonly linkMs: number
  /** Aborted ones too. */
  readonly moves: number
}

/** A node is added. An imbalance is the most replicas of a node, divided by the mean. */
export interface BalanceFigures {
  readonly imbalanceBefore: number
  readonly imbalanceAfter: number
  readonly moves: number
  /** No plan reaches the same numbers of replicas with fewer moves. */
  readonly leastMoves: number
  readonly tookMs: number
}

export interface RepairResult {
  readonly bench: 'repair'
  readonly shards: number
  /** Of all shards, without their copies. */
  readonly megabytes: number
  readonly linkMBps: number
  readonly repair: RepairFigures
  /** The same repair in a cluster that gets no writes. */
  readonly withoutWrites: RepairFigures
  /** Latency of writes to shards without a replica on the lost node: before the loss, and during the copies. */
  readonly calmMs: Distribution
  readonly duringMs: Distribution
  /** Of these writes, those that were not acknowledged. */
  readonly unanswered: number
  readonly balance?: BalanceFigures
}

const msPerReplica = ({ copyMs, replicas }: RepairFigures): number => copyMs / replicas

/** One line for each goal: met, missed or not measured. */
export function repairGoals({ repair, withoutWrites, calmMs, duringMs, balance }: RepairResult): string[] {
  const atMost = (what: string, ratio: number | undefined, goal: number): string =>
    ratio === undefined
      ? `not measured: ${what}`
      : `${ratio <= goal ? 'met' : 'MISSED'}: ${what}: ${ratio.toFixed(2)}x (goal: at most ${goal}x)`
  return [
    atMost('time against the same repair without writes', msPerReplica(repair) / msPerReplica(withoutWrites), 2),
    atMost('write latency of other shards, median', duringMs.p50 / calmMs.p50, 1.5),
    atMost('moves of the repair against the least', repair.moves / repair.replicas, 1.3),
    atMost('imbalance after a node was added', balance?.imbalanceAfter, 1.1),
    atMost('moves for balance against the least', balance && balance.moves / balance.leastMoves, 1.3),
    `no goal: write latency of other shards, p99: ${(duringMs.p99 / calmMs.p99).toFixed(2)}x`,
    `no goal: time of the copies against the link: ${(repair.copyMs / repair.linkMs).toFixed(0)}x`,
  ]
}
