import { adviceLines } from '@meridian/protocol'
import type { Crossing, ListCrossingsResponse } from '@meridian/protocol'
import { counted, formatMs } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import type { Layout } from '../../print/table.ts'

function linesOf(crossing: Crossing, { paint }: Layout): string[] {
  const { text, outcome, region, calls, totalMs, agoMs, reason, why, remedies } = crossing
  const time = outcome === 'refused' ? '' : `, ${formatMs(totalMs)} in all, ${formatMs(totalMs / calls)} each`
  const texts = remedies.length === 0 ? ['not known yet; ask again in a moment'] : remedies.map((each) => each.text)
  return [
    printable(text || '(an unknown statement)'),
    `  ${paint(outcome === 'refused' ? 'bad' : 'title', printable(outcome))} in ${region}: ${counted(calls, 'call')}${time}, the last ${formatMs(agoMs)} ago`,
    printable(`  reason: ${why} (${reason})`),
    ...texts.map((each) => printable(`  remedy: ${each}`)),
    '',
  ]
}

export function crossingLines(
  { statements, advice, unknown }: ListCrossingsResponse,
  limit: number,
  layout: Layout,
): string[] {
  const more = statements.length - limit
  const none = `No statement needed another region or was refused${unknown.length > 0 ? ' in the regions that answered' : ''}.`
  return [
    ...(statements.length === 0 ? [none] : []),
    ...statements.slice(0, limit).flatMap((each) => linesOf(each, layout)),
    ...(more > 0 ? [`and ${counted(more, 'more statement')}, which --limit or --json lists`, ''] : []),
    ...[...adviceLines(advice), ...unknown].map(printable),
  ]
}
