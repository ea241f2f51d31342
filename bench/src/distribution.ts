/** Figures of many samples, in the unit of the samples. */
export interface Distribution {
  readonly count: number
  readonly p50: number
  /** With fewer than 100 samples this is the largest one. */
  readonly p99: number
  readonly max: number
}

/** @throws Error (assertion) without samples, because a result would look like a measurement */
export function distributionOf(samples: readonly number[]): Distribution {
  const sorted = samples.toSorted((a, b) => a - b)
  const at = (share: number): number => {
    const value = sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)]
    if (value === undefined) throw new Error('assertion: a distribution of no samples')
    return value
  }
  return { count: sorted.length, p50: at(0.5), p99: at(0.99), max: at(1) }
}

/** The lower median of the values that were measured. */
export function middleOf(values: readonly (number | null)[]): number | null {
  const sorted = values.filter((value) => value !== null).toSorted((a, b) => a - b)
  return sorted[Math.floor((sorted.length - 1) / 2)] ?? null
}

export const less = (a: number | null, b: number | null): number | null => (a === null || b === null ? null : a - b)
