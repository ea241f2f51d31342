import type { Schemas } from '../../api/client.ts'
import { count, counted } from '../../ui/format.ts'

export type Report = Schemas['GetOutageResponse']
export type Hit = Schemas['HitTenant'] & { readonly isHome?: true }

interface Words {
  readonly text: string
  readonly tone?: 'warn' | 'bad'
  readonly hint?: string
}

export const hitOf = ({ home, tenants }: Report): Hit[] => [
  ...(home ? [{ ...home, isHome: true as const }] : []),
  ...tenants,
]

/** A page, a whole range or a silent database hides tenants, so the count is then a lower bound. */
function howMany({ nextPageToken, gaps }: Report, found: readonly Hit[]): string {
  const named = found.filter(({ isHome, wholeRange }) => !isHome && !wholeRange).length
  const ranges = found.filter(({ wholeRange }) => wholeRange).length
  return [
    named > 0 && `${nextPageToken !== '' || gaps.length > 0 ? 'at least ' : ''}${counted(named, 'tenant')}`,
    ranges > 0 && `all of ${counted(ranges, 'range')}`,
    found.some(({ isHome }) => isHome) && 'global tables',
  ]
    .filter(Boolean)
    .join(', ')
}

/** Of a range whose owner is out. Without a standby, it writes for as long as its database runs. */
export const outText = (standbys: readonly unknown[]): string =>
  standbys.length === 0 ? 'may be down' : 'cannot write'

/** Who cannot write. It says "nobody" only if that is known. */
export function stoppedText(report: Report): Words {
  if (report.outage?.ongoing === false) return { text: 'nobody now' }
  const hit = hitOf(report)
  const stopped = hit.filter(({ state }) => state === 'stopped')
  const bound = stopped.some(({ mayWrite }) => mayWrite) ? 'perhaps ' : ''
  if (stopped.length > 0) return { text: bound + howMany(report, stopped), tone: 'bad' }
  const ranges = report.outage?.rangesStopped ?? 0
  if (ranges > 0) return { text: `tenants of ${counted(ranges, 'range')}`, tone: 'bad' }
  const isUnsure = report.gaps.length > 0 || hit.some(({ state }) => state === 'unknown')
  return isUnsure ? { text: 'not known', tone: 'warn' } : { text: 'nobody now' }
}

/** Whose rows are in a region that their rule forbids. */
export function brokenText(report: Report): Words {
  const hit = hitOf(report)
  const broken = hit.filter(({ brokenRule }) => brokenRule !== '')
  if (broken.length > 0) return { text: howMany(report, broken), tone: 'bad', hint: 'a forbidden region has rows' }
  if (report.nextPageToken !== '')
    return { text: 'not known', tone: 'warn', hint: `none among the first ${count(report.tenants.length)} tenants` }
  if (report.gaps.length > 0) return { text: 'not known', tone: 'warn', hint: 'none among the known tenants' }
  const kept = hit.filter(({ stayed, state }) => stayed === 'residency' && state === 'stopped')
  return kept.length === 0 ? { text: 'none' } : { text: 'none', hint: `a rule keeps ${howMany(report, kept)} down` }
}
