import { readFileSync } from 'node:fs'
import type { Clock } from '@meridian/loop'
import { logTail } from './log-file.ts'

/** A process whose start is awaited. */
interface Starting {
  readonly pid: number | undefined
  readonly logFile: string
}

/** The logs are read so often within the limit. */
const LOOKS = 60
/** PostgreSQL tells with these how far its recovery is. */
const RECOVERY = /current (?:LSN|path): .*/

/**
 * Tells when a start has stood still for too long. It advances when a process logs a new kind of line, or the caller has
 * a new fact. Time in which a process waits for a processor does not count. A process that repeats its errors, or
 * spins, therefore still reaches the limit.
 */
export class StartPatience {
  readonly #limitMs: number
  readonly #clock: Pick<Clock, 'nowMs'>
  readonly #queuedMsOf: (pid: number) => number
  readonly #known = new Set<string>()
  #queuedMs = new Map<number, number>()
  #lookedMs: number
  #stillMs = 0

  /** @param queuedMsOf how long a process has waited for a processor since its start */
  constructor(limitMs: number, clock: Pick<Clock, 'nowMs'>, queuedMsOf: (pid: number) => number = queuedMs) {
    this.#limitMs = limitMs
    this.#clock = clock
    this.#queuedMsOf = queuedMsOf
    this.#lookedMs = clock.nowMs()
  }

  /** @param facts what has been reached so far, in any words */
  isOver(processes: readonly Starting[], facts: readonly string[] = []): boolean {
    const passedMs = this.#clock.nowMs() - this.#lookedMs
    if (passedMs < this.#limitMs / LOOKS) return false
    this.#lookedMs += passedMs
    const queued = new Map(processes.flatMap(({ pid }) => (pid === undefined ? [] : [[pid, this.#queuedMsOf(pid)]])))
    const starvedMs = Math.max(0, ...Array.from(queued, ([pid, ms]) => ms - (this.#queuedMs.get(pid) ?? 0)))
    this.#queuedMs = queued
    const count = this.#known.size
    for (const fact of [...facts, ...processes.flatMap(kindsOfLines)]) this.#known.add(fact)
    this.#stillMs = this.#known.size > count ? 0 : this.#stillMs + Math.max(0, passedMs - starvedMs)
    return this.#stillMs > this.#limitMs
  }
}

/** Lines are of one kind if they differ only in words with digits, such as times and ids. The first may be cut off. */
function kindsOfLines({ logFile }: Starting): string[] {
  const lines = logTail(logFile).split('\n')
  return lines.slice(lines.length > 1 ? 1 : 0).flatMap((line) => {
    const message = /"msg":"[^"]*"/.exec(line)?.[0] ?? line
    return line === '' ? [] : `${logFile} ${RECOVERY.exec(line)?.[0] ?? message.replaceAll(/\S*\d\S*/g, '')}`
  })
}

/** 0 on systems without /proc. */
function queuedMs(pid: number): number {
  try {
    return Number(readFileSync(`/proc/${pid}/schedstat`, 'latin1').split(' ')[1]) / 1e6 || 0
  } catch {
    return 0
  }
}
