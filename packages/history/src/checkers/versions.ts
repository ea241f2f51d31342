import type { Answered, Operation } from './operations.ts'
import type { Findings } from './verdict.ts'
import { sign } from './witnessed.ts'

/** The value of a register from `idx` on. */
export interface Version {
  readonly idx: bigint
  /** Empty: no value. */
  readonly value: string
}

/**
 * Computes the value of one register at each position of its log.
 *
 * @param known its versions, in any order
 * @param whole whether these are all versions; otherwise writes with unknown outcome may have come in between
 */
export class RegisterVersions {
  readonly #versions: readonly Version[]
  readonly #whole: boolean
  readonly #maybe: readonly Operation[]

  constructor(known: readonly Version[], whole: boolean, operations: readonly Operation[]) {
    this.#versions = known.toSorted((a, b) => sign(a.idx - b.idx))
    this.#whole = whole
    this.#maybe = operations.filter(({ status, f }) => status === 'unknown' && f !== 'read')
  }

  get conflicts(): readonly string[] {
    return this.#versions.flatMap((version, i) => {
      const before = this.#versions[i - 1]
      return before !== undefined && before.idx === version.idx && before.value !== version.value
        ? [`both ${told(before.value)} and ${told(version.value)} at ${version.idx}`]
        : []
    })
  }

  /** The value of the register after all writes up to `idx`. */
  at(idx: bigint): Version | undefined {
    return this.#versions.findLast((version) => version.idx <= idx)
  }

  /** Whether the register can have had `value` at `idx`, given what was known at `time`. */
  mayHold(value: string, idx: bigint, time: number): boolean {
    if ((this.at(idx)?.value ?? '') === value) return true
    return !this.#whole && this.#maybe.some((write) => write.value === value && write.calledAt <= time)
  }
}

/** Each answered read returned the value at its position, and each replacement found the expected value. */
export function checkAgainstVersions(
  name: string,
  operations: readonly Answered[],
  versions: RegisterVersions,
  findings: Findings,
): void {
  for (const conflict of versions.conflicts) findings.violation(`${name} was ${conflict}`)
  for (const { name: request, f, mode, idx, value, expected, returnedAt } of operations) {
    if (f === 'read' && mode !== 'stale' && !versions.mayHold(value, idx, returnedAt)) {
      const { value: held = '', idx: since = 0n } = versions.at(idx) ?? {}
      findings.violation(
        `${request} read ${told(value)} from ${name} at ${idx}, but its value was ${told(held)} since ${since}`,
      )
    }
    if (f === 'cas' && !versions.mayHold(expected, idx - 1n, returnedAt)) {
      const { value: held = '' } = versions.at(idx - 1n) ?? {}
      findings.violation(`${request} replaced ${told(expected)} in ${name} at ${idx}, but its value was ${told(held)}`)
    }
  }
}

const told = (value: string): string => (value === '' ? 'nothing' : value)
