import type { BalanceRegionResponse, Unevenness } from '@meridian/protocol'
import { counted } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { tableLines, wrapText } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

const LEGEND =
  'imbalance: what the fullest node has, divided by its share. Why a node stays full: meridian explain node NODE'

const EVEN: Unevenness = { toMove: 0, imbalance: 1, imbalanceAfter: 1 }

/** `first` is the state when the command began, `last` the present one. */
export function balanceJson(first: BalanceRegionResponse, last: BalanceRegionResponse) {
  const both = (what: 'replicas' | 'leaders') => {
    const { toMove, imbalance, imbalanceAfter } = last[what] ?? EVEN
    return { toMove, imbalanceBefore: (first[what] ?? EVEN).imbalance, imbalance, imbalanceAfter }
  }
  const { paused, waits, moving, aborted } = last
  return {
    paused,
    waits: waits === '' ? null : waits,
    moving,
    aborted,
    replicas: both('replicas'),
    leaders: both('leaders'),
  }
}

export function balanceLines(first: BalanceRegionResponse, last: BalanceRegionResponse, layout: Layout): string[] {
  const row = (title: string, what: 'replicas' | 'leaders'): string[] => {
    const { toMove, imbalance, imbalanceAfter } = last[what] ?? EVEN
    const shown = first === last ? [imbalance, imbalanceAfter] : [(first[what] ?? EVEN).imbalance, imbalance]
    return [title, String(toMove), ...shown.map((each) => each.toFixed(2))]
  }
  const table = tableLines(
    [
      { title: '' },
      { title: 'to move', align: 'right' },
      { title: 'imbalance', align: 'right' },
      { title: 'after', align: 'right' },
    ],
    [row('replicas', 'replicas'), row('leaderships', 'leaders')],
    layout,
  )
  const waits = last.waits === '' ? [] : [`nothing moves now: ${printable(last.waits)}`]
  const aborted =
    last.aborted === undefined ? [] : [`replica moves: ${last.aborted} taken back, ${last.moving} still on the way`]
  return [...table, ...wrapText(LEGEND, layout.width), ...aborted, ...waits]
}

/** What is left, in one line. */
export function balanceProgress({ moving, waits, replicas = EVEN, leaders = EVEN }: BalanceRegionResponse): string {
  const left = `${counted(replicas.toMove, 'replica')} and ${counted(leaders.toMove, 'leadership')} to move`
  return printable(waits === '' ? `${left}, ${moving} on the way` : `${left}; waiting: ${waits}`)
}
