/** `1 range`, `2 ranges`, for messages. Give `plural` if it is not the noun with an s. */
export function counted(count: number | bigint, noun: string, plural = `${noun}s`): string {
  return `${count} ${Number(count) === 1 ? noun : plural}`
}

/** `a, b and 3 more`, for messages. */
export const firstOf = (names: readonly string[], count: number): string =>
  names.slice(0, count).join(', ') + (names.length > count ? ` and ${names.length - count} more` : '')

/** For people: `950 ms`, `7.9 s`, `3.2 min`, `78.5 h`. */
export function formatMs(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`
  if (ms < 120_000) return `${(ms / 1000).toFixed(1)} s`
  if (ms < 7_200_000) return `${(ms / 60_000).toFixed(1)} min`
  return `${(ms / 3_600_000).toFixed(1)} h`
}
