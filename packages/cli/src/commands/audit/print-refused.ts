import type { RefusedCall } from '@meridian/protocol'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

export interface RefusingProcess {
  readonly region: string
  readonly address: string
}

export function refusedJson(call: RefusedCall & RefusingProcess) {
  const { region, address, method, caller, peer, via, code, text, count } = call
  const time = new Date(Number(call.wallMs)).toISOString()
  return { time, region, address, method, caller: caller === '' ? null : caller, peer, via, code, text, count }
}

export function refusedLines(calls: readonly ReturnType<typeof refusedJson>[], layout: Layout): string[] {
  if (calls.length === 0) return ['no refused calls']
  return tableLines(
    ['TIME', 'REGION', 'FROM', 'VIA', 'CALL', 'TIMES', 'WHY'].map((title) => ({
      title,
      wrap: title === 'CALL' || title === 'WHY',
    })),
    calls.map(({ time, region, peer, via, method, count, text }) =>
      [time, region, peer, via, method, String(count), text].map(printable),
    ),
    layout,
  )
}
