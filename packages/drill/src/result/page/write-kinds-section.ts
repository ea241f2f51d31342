import { markup, table } from '@meridian/tax/page'
import type { Markup, MarkupPart } from '@meridian/tax/page'
import type { DrillResult, WriteKindResult } from '../drill-result.ts'
import { balanceText, errorsText, isBalanced, pauseText, totalOf } from '../write-kind-lines.ts'
import { figures, longSection, mark, note, words } from './parts.ts'

const TITLES: Readonly<Record<WriteKindResult['kind'], string>> = {
  insert: 'Insert',
  'routed-insert': 'Routed insert',
  transfer: 'Transfer',
  unique: 'Unique value',
  mixed: 'Mixed transaction',
  global: 'Global row',
  counter: 'Locked counter',
  register: 'Register',
  restricted: 'Restricted tenant',
}

const balance = (counts: Parameters<typeof balanceText>[0]): MarkupPart =>
  isBalanced(counts) ? balanceText(counts) : mark('failed', balanceText(counts))

/** Null unless the workload had every kind of write. */
export function writeKindsSection({ writeKinds: kinds }: DrillResult): Markup | null {
  if (kinds.length === 0) return null
  const hasExcused = kinds.some(({ excusedPause }) => excusedPause !== null)
  const pauses = ['Pause', 'Distant', ...(hasExcused ? ['While lost'] : [])]
  const heading = (title: string, sum: MarkupPart = ''): MarkupPart[] => [
    markup`<b class="unbroken">${title}</b>`,
    ...pauses.map(() => ''),
    sum,
    '',
  ]
  const rows = [...Map.groupBy(kinds, ({ kind }) => kind)].flatMap(([kind, own]) => [
    heading(TITLES[kind]),
    ...own.map((each) => [
      markup`<span class="unbroken indented">${each.region}</span>`,
      ...[each.pause, each.distantPause, ...(hasExcused ? [each.excusedPause] : [])].map((pause) =>
        pause === null ? '–' : pauseText(pause),
      ),
      balance(each),
      errorsText(each).replaceAll(' ×', '\u00a0×'),
    ]),
  ])
  return longSection(
    'Every kind of write',
    table(
      [words('Write, and client'), ...pauses.map(figures), figures('Acked = present + listed'), words('Errors')],
      [...rows, heading('All', markup`<b>${balance(totalOf(kinds))}</b>`)],
    ),
    note([
      'A routed insert names no tenant. ',
      'A pause is the longest time from an attempt to the next success. ',
      '"Distant" is the pause of writes to the tenant of another region. ',
      hasExcused ? '"While lost" does not count: the region of that client was lost. ' : '',
      'Errors are counted by SQLSTATE, and "none" is a connection that broke or gave no answer. ',
      'The loser of a race for a unique value rightly gets 23505.',
    ]),
  )
}
