import type { Paint } from '@meridian/cli'
import { NS_PER_MS } from '@meridian/history/checkers'
import type { TimedWrite } from './timed-write.ts'

/** What the clients saw of one range in one second. Null: not known. */
export interface RangeSecond {
  /** Its first owner. */
  readonly range: string
  readonly owner: string | null
  readonly acknowledged: number
  readonly failed: number
  readonly unknown: number
  readonly waiting: number | null
  /** Of the acknowledged writes. */
  readonly medianMs: number | null
}

/** @param writes those that ended in that second, of all ranges */
export function rangeSecond(
  now: Pick<RangeSecond, 'range' | 'owner' | 'waiting'>,
  writes: readonly TimedWrite[],
): RangeSecond {
  const own = Map.groupBy(
    writes.filter(({ range }) => range === now.range),
    ({ status }) => status,
  )
  const ms = (own.get('ok') ?? []).map(({ t0, t }) => Math.round((t - t0) / NS_PER_MS)).toSorted((a, b) => a - b)
  const [failed, unknown] = [own.get('failed')?.length ?? 0, own.get('unknown')?.length ?? 0]
  return { ...now, acknowledged: ms.length, failed, unknown, medianMs: ms[Math.floor(ms.length / 2)] ?? null }
}

const ownerWidth = (ranges: readonly string[]): number =>
  Math.max('owner'.length, ...ranges.map(({ length }) => length))

function cells(width: number, owner: string, ...figures: readonly (string | number | null)[]): string {
  return `${owner.padEnd(width)}${figures.map((figure) => ` ${figure ?? '-'}`.padStart(5)).join('')}`
}

export function headLines(ranges: readonly string[]): string[] {
  const titles = cells(ownerWidth(ranges), 'owner', 'ok', 'fail', 'wait', 'ms')
  return [
    ['     ', ...ranges.map((range) => `range ${range}`.padEnd(titles.length))].join(' | ').trimEnd(),
    ['    s', ...ranges.map(() => titles)].join(' | '),
  ]
}

/** `fail` includes the writes whose outcome is unknown. */
export function secondLine(second: number, ranges: readonly RangeSecond[], paint: Paint): string {
  const width = ownerWidth(ranges.map(({ range }) => range))
  const columns = ranges.map(({ owner, acknowledged, failed, unknown, waiting, medianMs }) => {
    const text = cells(width, owner ?? '-', acknowledged, failed + unknown, waiting, medianMs)
    return failed + unknown > 0 || (acknowledged === 0 && waiting !== 0) ? paint('bad', text) : text
  })
  return [String(second).padStart(5), ...columns].join(' | ')
}
