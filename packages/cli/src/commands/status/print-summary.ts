import { counted } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { overdueLines } from '../backup/print-places.ts'
import type { WorldStatus } from './print.ts'
import type { Layout } from '../../print/table.ts'

/** How the summary names each kind of problem of a database. The region follows. */
export const DATABASE_PROBLEMS: Readonly<Record<string, string>> = {
  'database-down': 'PostgreSQL is down in',
  'database-promoted': 'PostgreSQL was promoted in',
  'agent-down': 'an agent is down in',
}

/** One line that says whether all is well. A part that gave no answer is never well. */
export function summaryLine(world: WorldStatus, wallMs: number, layout: Layout): string {
  const { regions, operations, backups, halts, tables = [], lockedOut = [], strangers = [], forced = [] } = world
  const answers = regions.flatMap(({ region, answer }) => (answer.ok ? [{ region, ...answer }] : []))
  const impaired = answers.filter(
    ({ status, health }) =>
      [health?.impaired ?? [], status.failingDuties, status.unreadable].some(({ length }) => length > 0) ||
      [status.global, status.regional].some((tier) => tier?.error !== ''),
  )
  const named = (what: string, some: readonly { readonly region: string }[]): string | false =>
    some.length > 0 && `${what} ${some.map(({ region }) => region).join(', ')}`
  const silent = regions.filter(({ answer }) => !answer.ok)
  const refusing = answers.filter(({ status }) => status.refused !== undefined)
  const down = new Set(answers.flatMap(({ membersDown = [] }) => membersDown))
  const left = new Set(answers.flatMap(({ status }) => status.resilience?.away.map(({ from }) => from) ?? []))
  const unsupervised = answers.filter(({ status }) =>
    status.resilience?.singlePoints.some(({ kind }) => kind === 'supervisor'),
  )
  const { databases = [], waiting = [] } = world
  const regionsWith = (wanted: string): { region: string }[] =>
    [...new Set(databases.flatMap(({ kind, region = '' }) => (kind === wanted ? region : [])))].map((region) => ({
      region,
    }))
  const unexplained = impaired.filter(({ region }) => !databases.some((problem) => problem.region === region))
  const problems = [
    waiting.length > 0 && `ranges of ${waiting.map(({ region }) => region).join(', ')} wait for a failover`,
    ...Object.entries(DATABASE_PROBLEMS).map(([kind, what]) => named(what, regionsWith(kind))),
    forced.length > 0 && 'a database is forced open',
    lockedOut.length > 0 && 'a database has no connection left for its agent',
    named('no answer from', silent),
    named('problems in', unexplained),
    named('statements are being refused in', refusing),
    left.size > 0 && `tenants of ${[...left].join(', ')} are away`,
    named('"meridian region up" does not run in', unsupervised),
    down.size > 0 && `etcd is down at ${[...down].join(', ')}`,
    answers.some(({ status }) => status.takeoverPause !== undefined) && 'takeovers are paused',
    (halts ?? []).length > 0 && 'a rollout has halted',
    tables.length > 0 && 'databases need attention',
    strangers.length > 0 && 'agents do not know all databases',
    overdueLines(backups ?? [], wallMs, layout).length > 0 && 'a backup is overdue',
  ].filter((text) => text !== false)
  const hint = silent.length === 0 ? '' : ' Writes may have stopped there: meridian outage list'
  if (problems.length > 0) return layout.paint('bad', printable(`Needs attention: ${problems.join('; ')}.${hint}`))
  const isPartial = answers.some(({ health, membersDown }) => !health || !membersDown)
  if (answers.length === 0 || isPartial || !operations || !backups || !halts)
    return layout.paint('bad', 'Not known: a server has answered only in part.')
  const joining = [...new Set(answers.flatMap(({ membersJoining = [] }) => membersJoining))].join(', ')
  if (joining !== '')
    return printable(
      `A machine is joining: the etcd member at ${joining} has not started yet. If this lasts, run "meridian join" there again.`,
    )
  return layout.paint(
    'good',
    `All is well in ${counted(regions.length, 'region')}. For past losses, see: meridian quarantine list`,
  )
}
