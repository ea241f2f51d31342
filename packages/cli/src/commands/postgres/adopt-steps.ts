import { adoptDatabases } from '@meridian/postgres/adopt'
import type { Adoption, AdoptionPlan, Obstacle } from '@meridian/postgres/adopt'
import { counted, isMeridianError, MeridianError } from '@meridian/topology'
import { confirm } from '../../input/confirm.ts'
import { readLine } from '../../input/stdin-value.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { explained } from './databases.ts'
import { findingLines } from './finding-lines.ts'
import { screenLines } from './finding-screen.ts'
import type { Proposal } from './plan-lines.ts'
import { byHandLines, restartLines, standbyLines, STANDBYS_READY } from './restart-lines.ts'

/** How far it has come. Every state but `done` and `planned` needs a person, and then the same command again. */
export interface Outcome {
  readonly state: 'planned' | 'refused' | 'needs-restart' | 'needs-agents' | 'needs-keepers' | 'done'
  readonly lines: readonly string[]
  readonly obstacles?: readonly Obstacle[]
  readonly restarts?: readonly object[]
  readonly owner?: string
  readonly standbys?: readonly string[]
}

export const AGAIN = 'Then run this command again: it resumes from here.'
const STEPS_NOTED = 6
const REFUSAL_ROWS = 25

/** For the steps that work on databases. */
export function withAdvice({ admin }: Adoption, error: unknown): never {
  const failure = explained(error)
  if (admin !== undefined || !isMeridianError(failure, 'FORBIDDEN')) throw failure
  const advice = 'To create roles, databases and rights, name an administrator with --admin'
  throw new MeridianError('FORBIDDEN', `${failure.message}\n${advice}`, { cause: failure })
}

/** @throws MeridianError unless the user has looked at the marks of the tables file */
export function confirmReviews(context: CommandContext, { reviews, file }: Proposal, isGiven: boolean): Promise<void> {
  const marks = `${file} has ${counted(reviews.length, 'mark')} REVIEW. A wrong kind loses rows, or spreads them to every region.`
  return confirm(context, isGiven || reviews.length === 0, marks, 'reviewed')
}

/** Runs the steps of a plan. @returns why it has stopped; undefined when all databases have the fence */
export async function fence(
  context: CommandContext,
  adoption: Adoption,
  plan: AdoptionPlan,
  { all: isWhole = false, yes = false }: { readonly all?: boolean; readonly yes?: boolean },
): Promise<Outcome | undefined> {
  const areStandbysReady = adoption.areStandbysReady === true || (!yes && (await askAboutStandbys(context, plan)))
  const report = reporter(context, isWhole || context.terminal.json)
  const { obstacles, restarts } = await adoptDatabases({ ...adoption, areStandbysReady }, plan, report).catch(
    (error: unknown) => withAdvice(adoption, error),
  )
  if (obstacles.length > 0) return refusal(context, obstacles, 'The completed steps remain in effect.', isWhole)
  if (restarts.length === 0) return undefined
  const planned = new Map(plan.databases.map((each) => [each.database, each]))
  const lines = restarts.flatMap(({ database, settings }) => restartLines(database, settings, planned.get(database)))
  return { state: 'needs-restart', restarts, lines: [...lines.map(printable), AGAIN] }
}

/** Whether the user confirms that the physical standbys have the new settings. `--yes` does not, because a script cannot know it. */
async function askAboutStandbys({ terminal, stdin, signal }: CommandContext, plan: AdoptionPlan): Promise<boolean> {
  const waiting = plan.databases.filter(({ standbys }) => standbys !== undefined && standbys.postponed.length > 0)
  if (waiting.length === 0 || stdin.isTTY !== true || !terminal.interactive) return false
  for (const line of waiting.flatMap(standbyLines)) terminal.note(printable(line))
  terminal.note('Type standbys once they have restarted, or press Enter to change only what cannot stop them:')
  return (await readLine(stdin, signal)).trim() === 'standbys'
}

/** After the first few steps, one line of progress stands for the others. */
function reporter({ terminal }: CommandContext, isWhole: boolean): (database: string, done: string) => void {
  let steps = 0
  return (database, done) => {
    if (++steps <= STEPS_NOTED || isWhole) return terminal.note(`${database}: ${done}`)
    if (steps === STEPS_NOTED + 1) terminal.note('more steps follow; --all lists them')
    terminal.progress(`${database}: step ${steps}, ${done}`)
  }
}

export function refusal(
  { terminal }: CommandContext,
  obstacles: readonly Obstacle[],
  changes: string,
  isWhole: boolean,
): Outcome {
  const reports = [...Map.groupBy(obstacles, ({ database }) => database)].map(([database, found]) => ({
    database,
    findings: found.map(({ database: _database, ...finding }) => finding),
  }))
  const lines = isWhole
    ? reports.flatMap(({ database, findings }) => [
        printable(database),
        ...findings.flatMap((finding) => findingLines(terminal.layout, finding)),
      ])
    : screenLines(terminal.layout, reports, REFUSAL_ROWS)
  const refused = obstacles.filter(({ severity }) => severity === 'refused')
  const needs = refused.flatMap(({ fix, fixNeeds }) => (fix.length > 0 ? fixNeeds : []))
  const advice = [
    ...reports.flatMap(({ database, findings }) => byHandLines(database, findings)).map(printable),
    ...(needs.includes('standbys')
      ? [`Once the standbys have restarted with these settings, ${STANDBYS_READY} sets them on the primary.`]
      : []),
    ...(needs.includes('superuser') ? ['With --admin ROLE, it runs the fixes that need a superuser.'] : []),
    ...(needs.includes('review') ? ['Some fixes need your decision: read them, and run them yourself.'] : []),
  ]
  return {
    state: 'refused',
    obstacles,
    lines: [...lines, '', `${refused.length} refused. ${changes}`, ...advice, `Fix these problems. ${AGAIN}`],
  }
}
