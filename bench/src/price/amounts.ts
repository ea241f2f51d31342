import { sum } from '@meridian/topology'
import { distributionOf } from '../distribution.ts'
import type { Amounts } from './price-lines.ts'

export const median = (samples: readonly number[]): number => distributionOf(samples).p50

export const total = (amounts: Amounts): number => sum(Object.values(amounts))

/** Adds up the entries that have the same name, and multiplies each sum by `factor`. The largest sum comes first. */
export function summed(entries: readonly (readonly [string, number])[], factor = 1): Amounts {
  const sums = new Map<string, number>()
  for (const [name, amount] of entries) sums.set(name, (sums.get(name) ?? 0) + amount * factor)
  return Object.fromEntries([...sums].sort(([, a], [, b]) => b - a))
}

/** How often each name occurs, multiplied by `factor`. */
export const tally = (names: readonly string[], factor: number): Amounts =>
  summed(
    names.map((name) => [name, 1]),
    factor,
  )

export const scaled = (amounts: Amounts, factor: number): Amounts => summed(Object.entries(amounts), factor)

/** Names samples by their position, so that a breakdown can show how much they differ. */
export const numbered = (samples: readonly number[]): Amounts =>
  Object.fromEntries(samples.map((sample, at) => [`#${at + 1}`, sample]))
