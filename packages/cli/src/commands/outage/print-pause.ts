import type { TakeoverPause } from '@meridian/protocol'
import { formatMs } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { wrapText } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

export function pauseJson(pause: TakeoverPause | undefined) {
  if (pause === undefined) return null
  const { reason, by, since, until, remainingMs } = pause
  return { reason, by: by || null, since: since || null, until: until || null, remainingMs }
}

export function pauseLines({ reason, by, until, remainingMs }: TakeoverPause, { paint, width }: Layout): string[] {
  const left = remainingMs > 0 ? `${formatMs(remainingMs)} left` : 'its end waits for the global tier'
  const end = until === '' ? '' : ` until ${until.slice(0, 19).replace('T', ' ')} UTC (${left})`
  const lines = [
    `reason: ${reason}`,
    ...(by === '' ? [] : [`set by: ${by}`]),
    'a lost region keeps its ranges, and they take no writes, until you run meridian takeovers resume or meridian region failover',
  ]
  return [
    ...wrapText(printable(`automatic takeovers are PAUSED${end}`), width).map((line) => paint('bad', line)),
    ...lines.flatMap((text) => wrapText(printable(text), width - 2)).map((line) => `  ${line}`),
  ]
}
