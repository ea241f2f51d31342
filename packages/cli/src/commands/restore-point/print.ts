import { archiveStateOf } from '@meridian/postgres/restore-points'
import type { Archiver, ArchiveState, RecoveryTarget, RestorePoint } from '@meridian/postgres/restore-points'
import { formatMs } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

interface ShownTarget extends RecoveryTarget, ArchiveState {
  /** Options of `pgbackrest restore`. */
  readonly pgbackrest: readonly string[]
  /** Lines for `postgresql.conf`. */
  readonly settings: readonly string[]
}

export interface ShownPoint extends RestorePoint, Pick<ArchiveState, 'state'> {
  readonly targets: readonly ShownTarget[]
}

/** The JSON of a point. */
export function shownPoint(point: RestorePoint, archivers: readonly Archiver[]): ShownPoint {
  const targets = point.targets.map((target): ShownTarget => {
    const { database, lsn, timeline } = target
    const archiver = archivers.find((each) => each.database === database)
    return {
      ...target,
      ...archiveStateOf(target, archiver),
      pgbackrest: ['--type=lsn', `--target=${lsn}`, `--target-timeline=${timeline}`, '--target-action=promote'],
      settings: [
        `recovery_target_lsn = '${lsn}'`,
        `recovery_target_timeline = '${timeline}'`,
        `recovery_target_action = 'promote'`,
      ],
    }
  })
  const worst = (['unknown', 'pending'] as const).find((state) => targets.some((target) => target.state === state))
  return { ...point, state: worst ?? 'archived', targets }
}

const VERDICTS: Readonly<Record<ShownPoint['state'], string>> = {
  archived: 'All databases have archived its WAL.',
  pending: 'It is pending: a restore fails until all databases have archived its WAL.',
  unknown: 'It is unknown whether its WAL is archived.',
}

export const pointLines = ({ keyspace, name, createdAt, pausedMs, state, targets }: ShownPoint): string[] =>
  [
    `Restore point ${name} of ${keyspace}, created ${createdAt} in a pause of ${formatMs(pausedMs)}.`,
    VERDICTS[state],
    ...targets.flatMap((target) => [
      '',
      `${target.database}: ${target.address}, system identifier ${target.systemIdentifier}`,
      `  WAL         ${target.state}${target.reason === undefined ? '' : `: ${target.reason}`}`,
      `  pgBackRest  ${target.pgbackrest.join(' ')}`,
      ...target.settings.map((line, at) => `  ${(at === 0 ? 'settings' : '').padEnd(12)}${line}`),
      `  time        ${target.time}`,
    ]),
    '',
    'Keep this output outside the databases: a restore to this point removes it from them.',
    'A provider restores to a new server. Give it the parameters and the host name of the old one.',
    `After you have restored all databases, run: meridian postgres rejoin ${keyspace} --all`,
  ].map((line) => printable(line))

export const listLines = (points: readonly ShownPoint[], layout: Layout): string[] =>
  tableLines(
    ['name', 'created', 'WAL'].map((title) => ({ title })),
    points.map(({ name, createdAt, state }) => [printable(name), printable(createdAt), state]),
    layout,
  )
