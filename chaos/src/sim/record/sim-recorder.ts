import { Recorder } from '@meridian/history'
import type { HistoryEntry } from '@meridian/history'
import type { Life } from '../kernel/process.ts'
import type { Scheduler } from '../kernel/scheduler.ts'

const NS_PER_MS = 1e6

/** Recorder of a simulation: true time, and every process with its own name and life. */
export class SimRecorder {
  readonly recorder: Recorder
  readonly #scheduler: Scheduler
  readonly #ends = new Set<Life>()

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
    this.recorder = new Recorder(() => this.nowNs(), { proc: 'world', pinc: 1 })
  }

  nowNs(): number {
    return Math.round(this.#scheduler.nowMs * NS_PER_MS)
  }

  record(entry: HistoryEntry, at?: number): void {
    this.recorder.record(entry, at)
  }

  /**
   * Records for a process. Events of a life that has ended are dropped, because a real process could not have written
   * them.
   */
  by(life: Life, entry: HistoryEntry, at?: number): void {
    if (life.alive) this.recorder.of({ proc: life.process.name, pinc: life.number }).record(entry, at)
  }

  begin(life: Life): void {
    this.#ends.add(life)
    life.onEnd.add(() => this.#ends.delete(life))
    this.by(life, { kind: 'proc.start' })
  }

  /** The process ends by itself and records that. */
  end(life: Life): void {
    this.by(life, { kind: 'proc.end' })
    this.#ends.delete(life)
  }

  /** Records the normal end of all running processes. */
  endAll(): void {
    for (const life of this.#ends) this.by(life, { kind: 'proc.end' })
    this.#ends.clear()
  }
}
