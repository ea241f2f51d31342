const NUMBERS = /^\d+(?:[._]\d+)*$/

/** Orders the labels of migrations: `1.9` before `1.10`. `01`, `1` and `1.0` are the same. Other texts follow, by their characters. */
export function compareLabels(a: string, b: string): number {
  if (a === b) return 0
  const [isA, isB] = [NUMBERS.test(a), NUMBERS.test(b)]
  if (isA !== isB) return isA ? -1 : 1
  if (!isA) return a < b ? -1 : 1
  const [ours, theirs] = [a.split(/[._]/), b.split(/[._]/)]
  for (let at = 0; at < Math.max(ours.length, theirs.length); at += 1) {
    const difference = BigInt(ours[at] ?? 0) - BigInt(theirs[at] ?? 0)
    if (difference !== 0n) return difference < 0n ? -1 : 1
  }
  return 0
}
