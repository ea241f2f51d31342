import { setTimeout as delay } from 'node:timers/promises'
import { MeridianError } from '@meridian/topology'
import { isLockTimeout } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import type { Finding } from '../check/finding.ts'
import type { Adoption, Member } from './members.ts'

// Chooses and runs the fixes that `meridian postgres adopt` applies by itself. A finding is a problem that `check` has
// found in a database, and its fix is a list of SQL statements. A `refused` finding blocks the installation. A fix that
// needs a person's `review` runs only in a throwaway database (`isScratch`).

/** Writers queue behind a lock that we wait for, so this is their longest delay. */
const LOCK_TIMEOUT = '100ms'
const PAUSE_MS = 200

export const needsRestart = ({ fixNeeds }: Finding): boolean => fixNeeds.includes('restart')

/** The findings of one database, by what `adopt` does about them. Other warnings stay. */
export interface SortedFindings {
  readonly fixes: Finding[]
  /** These stop it. If one needs a restart, they include the warnings that need one too. */
  readonly obstacles: Finding[]
  /** Advised settings for the restart that the fixes need, which wait for the confirmation that the physical standbys have them. */
  readonly postponed: Finding[]
  /** Advised settings for that restart which only a person can change. */
  readonly byHand: Finding[]
}

export function sortFindings(
  findings: readonly Finding[],
  { isAdministered }: Pick<Member, 'isAdministered'>,
  { isScratch = false, areStandbysReady = false }: Pick<Adoption, 'isScratch' | 'areStandbysReady'>,
): SortedFindings {
  const canRun = ({ fix, fixNeeds }: Finding): boolean =>
    fix.length > 0 && (isScratch || !fixNeeds.includes('review')) && (isAdministered || !fixNeeds.includes('superuser'))
  const mayRun = (each: Finding): boolean => canRun(each) && (areStandbysReady || !each.fixNeeds.includes('standbys'))
  const isForRestart = ({ restartWith }: Finding): boolean => restartWith !== undefined
  const refused = findings.filter(({ severity }) => severity === 'refused')
  const obstacles = refused.filter((each) => !mayRun(each))
  // If the server must restart anyway, the settings that are only advised are changed too, so that one restart is enough.
  const advised = refused.some(isForRestart)
    ? findings.filter((each) => isForRestart(each) && !refused.includes(each))
    : []
  const fixes = findings.filter((each) => mayRun(each) && (refused.includes(each) || advised.includes(each)))
  const forRestart = obstacles.some(isForRestart) ? [...refused.filter(isForRestart), ...advised] : []
  return {
    // One grant may fix many tables.
    fixes: [...Map.groupBy(fixes, ({ fix }) => fix.join()).values()].flatMap((same) => same.slice(0, 1)),
    obstacles: [...new Set([...obstacles, ...forRestart])],
    postponed: advised.filter((each) => canRun(each) && !mayRun(each)),
    byHand: advised.filter((each) => !canRun(each)),
  }
}

/** Runs the statements of a fix without holding up writers. @throws MeridianError UNAVAILABLE if a lock stays taken */
export async function runFix(db: Database, { subject, fix }: Finding, timeoutMs = 60_000): Promise<void> {
  for (const statement of fix) {
    // No writer queues behind CREATE or DROP INDEX CONCURRENTLY, and a timeout would leave an invalid index.
    const isConcurrent = /^(create (unique )?|drop )index concurrently /.test(statement)
    await db.query(`set lock_timeout = '${isConcurrent ? 0 : LOCK_TIMEOUT}'`)
    const deadline = performance.now() + timeoutMs
    while (!(await tryStatement(db, statement))) {
      if (performance.now() >= deadline)
        throw new MeridianError(
          'UNAVAILABLE',
          `cannot fix ${subject}: another transaction holds a lock. End long transactions (see pg_stat_activity), and run the command again`,
        )
      await delay(PAUSE_MS)
    }
  }
  await db.query('set lock_timeout = 0')
}

/** Runs a statement, and returns false if it has timed out on a lock. */
async function tryStatement(db: Database, statement: string): Promise<boolean> {
  try {
    await db.query(statement)
    return true
  } catch (error) {
    if (!isLockTimeout(error)) throw error
    // A fix may begin a transaction.
    await db.query('rollback')
    return false
  }
}
