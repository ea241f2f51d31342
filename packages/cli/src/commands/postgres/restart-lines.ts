import type { Finding } from '@meridian/postgres'
import type { AdoptionPlan } from '@meridian/postgres/adopt'

// What `init`, `join` and `adopt` say about a restart of PostgreSQL: which settings the user must change by hand so that one
// restart is enough, and what the server's physical standbys need before it.

type Planned = AdoptionPlan['databases'][number]

export const STANDBYS_READY = '--standbys-ready'

/** The settings that the physical standbys of a server need before it restarts. */
export function standbyLines({ database, standbys }: Planned): string[] {
  if (standbys === undefined) return []
  return [
    `${database} has physical standbys, or slots for them: ${standbys.names.join(', ')}.`,
    'A standby with lower settings than its primary stops replaying, and cannot be promoted.',
    'Run this on every standby first, also on cascading ones, and restart each. Keep any higher value:',
    ...standbys.sql.map((statement) => `  ${statement};`),
  ]
}

/** Names the settings among these findings that a person must change for the next restart. */
export function byHandLines(database: string, findings: readonly Finding[]): string[] {
  const wanted = findings.flatMap(({ restartWith }) => restartWith ?? [])
  if (wanted.length === 0) return []
  const hasStandbys = findings.some(({ fixNeeds }) => fixNeeds.includes('standbys'))
  return [
    `So that one restart of ${database} is enough, set these by hand before it:`,
    ...wanted.map((setting) => `  ${setting}`),
    ...(hasStandbys ? ['Set them on every physical standby first, and restart the standbys before the primary.'] : []),
  ]
}

const UNSEEN_STANDBYS =
  'If it has a standby that it does not show, such as one that reads the WAL archive, give that standby the new values first.'

/** @param settings those that the command has changed */
export function restartLines(database: string, settings: readonly string[], planned: Planned | undefined): string[] {
  const postponed = planned?.standbys?.postponed.filter((name) => !settings.includes(name)) ?? []
  const isUnseen = planned?.standbys === undefined && settings.some((name) => name !== 'wal_level')
  return [
    ...(planned === undefined || postponed.length === 0
      ? []
      : [
          ...standbyLines(planned),
          `To keep the standbys replaying, these were not changed on the primary: ${postponed.join(', ')}.`,
          `Once the standbys have restarted, run this command with ${STANDBYS_READY}, so that one restart of the primary is enough.`,
          'Without them Meridian starts too, and "meridian postgres check" says what it lacks. In either case:',
        ]),
    ...byHandLines(database, planned?.byHand ?? []),
    `Restart the server of ${database}, for ${settings.join(', ')}.`,
    ...(isUnseen ? [UNSEEN_STANDBYS] : []),
  ]
}
