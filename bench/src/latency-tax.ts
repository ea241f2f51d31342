import type { Clock } from '@meridian/loop'
import { distributionOf } from './distribution.ts'
import type { Distribution } from './distribution.ts'
import { repeated } from './repeated.ts'

const REPEATS = { triesMax: 20, pauseMs: 250 }

/** A client in one region that can make the global tier commit something. */
export interface TaxClient {
  readonly region: string
  /** One control operation through the API of the product that ends with a commit; each call makes a different change. */
  operate(signal: AbortSignal): Promise<void>
  /** The smallest possible commit: one transaction at the nearest voter, without the product. */
  commitRaw(signal: AbortSignal): Promise<void>
}

export interface TaxOptions {
  readonly clients: readonly TaxClient[]
  /** The regions in which the leader of the global tier is placed, one after the other. */
  readonly leaders: readonly string[]
  /** Moves the leader; resolves when it is there, with the time it took, ms. */
  readonly moveLeader: (region: string, signal: AbortSignal) => Promise<number>
  /** Uses *calibrated* round trips: configured ones would count the emulation's own time as part of the protocol. */
  readonly floorMs: (client: string, leader: string) => number
  /** Measured operations per client and region of the leader. */
  readonly samples: number
  readonly clock: Clock
  readonly signal: AbortSignal
  readonly onCell?: (cell: TaxCell) => void
}

export interface TaxCell {
  readonly leader: string
  readonly client: string
  readonly floorMs: number
  readonly operationMs: Distribution
  readonly rawMs: Distribution
}

export interface LatencyTax {
  readonly cells: readonly TaxCell[]
  readonly moves: readonly { readonly leader: string; readonly tookMs: number }[]
}

/**
 * Compares global control operations with the floor, for each client region and each region of the leader. A closed loop runs one
 * operation at a time, because it measures the cost of an operation and not a load. Our operation and the raw one alternate. So any
 * disturbance of the machine affects both in the same way.
 *
 * NOT measured: queues, contention, anything under load.
 */
export async function measureLatencyTax(options: TaxOptions): Promise<LatencyTax> {
  const { clients, leaders, clock, signal } = options
  const cells: TaxCell[] = []
  const moves: { leader: string; tookMs: number }[] = []
  // An attempt that was dropped is no sample.
  const timed = (work: (signal: AbortSignal) => Promise<void>): Promise<number> =>
    repeated(REPEATS, clock, signal, async () => {
      const begunMs = clock.nowMs()
      await work(signal)
      return clock.nowMs() - begunMs
    })
  for (const leader of leaders) {
    signal.throwIfAborted()
    moves.push({ leader, tookMs: await options.moveLeader(leader, signal) })
    for (const client of clients) {
      // First opens the connections, including the new leader's streams to its followers.
      await timed((each) => client.operate(each))
      await timed((each) => client.commitRaw(each))
      const operationMs: number[] = []
      const rawMs: number[] = []
      for (let sample = 0; sample < options.samples; sample += 1) {
        operationMs.push(await timed((each) => client.operate(each)))
        rawMs.push(await timed((each) => client.commitRaw(each)))
      }
      const cell: TaxCell = {
        leader,
        client: client.region,
        floorMs: options.floorMs(client.region, leader),
        operationMs: distributionOf(operationMs),
        rawMs: distributionOf(rawMs),
      }
      cells.push(cell)
      options.onCell?.(cell)
    }
  }
  return { cells, moves }
}
