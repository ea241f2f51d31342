import type { Stamp } from './event.ts'

/** Checks that the event numbers of each life of a process have no gap. Events of several processes may be mixed. */
export class SequenceCheck {
  readonly #last = new Map<string, number>()

  /** @returns an error text if the event's number is wrong */
  next({ proc, pinc, seq }: Stamp): string | undefined {
    const life = `${proc} ${pinc}`
    const due = (this.#last.get(life) ?? 0) + 1
    if (seq === due) {
      this.#last.set(life, seq)
      return undefined
    }
    return `seq ${seq} instead of ${due}, in life ${pinc} of process ${proc}`
  }
}
