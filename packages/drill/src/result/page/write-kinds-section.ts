import { markup, table } from '@meridian/tax/page'
import type { Markup, MarkupPart } from '@meridian/tax/page'
import type { DrillResult, WriteKindResult } from '../drill-result.ts'
import { balanceText, errorsText, isBalanced, pauseText, totalOf } from '../write-kind-lines.ts'
import { figures, longSection, mark, note, words } from './parts.ts'

const TITLES: Readonly<Record<WriteKindResult['kind'], string>> = {
  insert: 'Insert, tenant named',
  'routed-insert': 'Insert, no tenant named',
  transfer: 'Transfer',
  unique: 'Unique value',
  mixed: 'Mixed transaction',
  global: 'Global row',
  counter: 'Counter under a lock',
  register: 'Register',
  restricted: 'Restricted tenant',
}

const balance = (counts: Parameters<typeof balanceText>[0]): MarkupPart =>
  isBalanced(counts) ? balanceText(counts) : mark('failed', balanceText(counts))

/** Null unless the workload had every kind of write. */
export function writeKindsSection({ writeKinds: kinds }: DrillResult): Markup | null {
  if (kinds.length === 0) return null
  const hasExcused = kinds.some(({ excusedPause }) => excusedPause !== null)
  const rows = kinds.map((each, at) => [
    kinds[at - 1]?.kind === each.kind ? '' : markup`<b>${TITLES[each.kind]}</b>`,
    each.region,
    ...[each.pause, each.distantPause, ...(hasExcused ? [each.excusedPause] : [])].map((pause) =>
      pause === null ? '–' : pauseText(pause),
    ),
    balance(each),
    errorsText(each).replaceAll(' ×', '\u00a0×'),
  ])
  const pauses = ['Pause', 'Distant', ...(hasExcused ? ['While lost'] : [])]
  return longSection(
    'Every kind of write',
    table(
      [words('Write'), figures('Client'), ...pauses.map(figures), figures('Acked = present + listed'), words('Errors')],
      [...rows, [markup`<b>All</b>`, '', ...pauses.map(() => ''), markup`<b>${balance(totalOf(kinds))}</b>`, '']],
    ),
    note([
      'A pause is the longest time from an attempt to the next success. ',
      '"Distant" is the pause of writes to the tenant of another region. ',
      hasExcused ? '"While lost" does not count: the region of that client was lost. ' : '',
      'Errors are counted by SQLSTATE, and "none" is a connection that broke or gave no answer. ',
      'The loser of a race for a unique value rightly gets 23505.',
    ]),
  )
}
