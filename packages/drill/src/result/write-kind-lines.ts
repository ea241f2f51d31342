import { printable, tableLines } from '@meridian/cli'
import type { Layout } from '@meridian/cli'
import type { Pause, WriteKindResult } from './drill-result.ts'
import { countText, timeText } from './words.ts'

type Counts = Pick<WriteKindResult, 'acknowledged' | 'present' | 'listed' | 'missing' | 'unread'>

export const isBalanced = ({ missing, unread }: Counts): boolean => missing + unread === 0

/** Such as `120 = 118 + 2`. Writes that are neither present nor listed are added with a word. */
export function balanceText({ acknowledged, present, listed, missing, unread }: Counts): string {
  const rest = [
    ...(missing === 0 ? [] : [`${countText(missing)} missing`]),
    ...(unread === 0 ? [] : [`${countText(unread)} not read`]),
  ]
  return `${countText(acknowledged)} = ${[countText(present), countText(listed), ...rest].join(' + ')}`
}

export function totalOf(kinds: readonly WriteKindResult[]): Counts {
  const sum = (field: keyof Counts): number => kinds.reduce((total, kind) => total + kind[field], 0)
  return {
    acknowledged: sum('acknowledged'),
    present: sum('present'),
    listed: sum('listed'),
    missing: sum('missing'),
    unread: sum('unread'),
  }
}

/** Such as `57P03 ×12, 40001 ×1`, the most frequent first. */
export const errorsText = ({ errors }: WriteKindResult): string =>
  Object.entries(errors)
    .toSorted(([a, some], [b, more]) => more - some || (a < b ? -1 : 1))
    .map(([code, count]) => `${code} ×${countText(count)}`)
    .join(', ')

export const pauseText = (pause: Pause | null): string =>
  pause === null ? '-' : `${pause.open ? 'over ' : ''}${timeText(pause.ms)}`

/** The longest pause of any kind of write that counts. 0 for another workload. */
export const longestKindPauseMs = (kinds: readonly WriteKindResult[]): number =>
  Math.max(0, ...kinds.flatMap(({ pause, distantPause }) => [pause?.ms ?? 0, distantPause?.ms ?? 0]))

/** The table of every kind of write, for a terminal. No lines for another workload. */
export function writeKindLines(kinds: readonly WriteKindResult[], layout: Layout): string[] {
  if (kinds.length === 0) return []
  const balance = (counts: Counts) =>
    ({ text: balanceText(counts), tone: isBalanced(counts) ? 'plain' : 'bad' }) as const
  const rows = kinds.map((each, at) => [
    kinds[at - 1]?.kind === each.kind ? '' : each.kind,
    printable(each.region),
    pauseText(each.pause),
    pauseText(each.distantPause),
    balance(each),
    printable(errorsText(each)),
  ])
  const columns = [
    { title: 'write' },
    { title: 'client in' },
    { title: 'pause', align: 'right' },
    { title: 'distant', align: 'right' },
    { title: 'acked = present + listed' },
    { title: 'errors', wrap: true },
  ] as const
  return [
    ...tableLines(columns, [...rows, ['all', '', '', '', balance(totalOf(kinds)), '']], layout),
    "pause: the longest wait for a write; distant: the same for another region's tenant",
    '',
  ]
}
