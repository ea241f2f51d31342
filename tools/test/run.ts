/**
 * `meridian test`: runs the quick stages, or with `--full` all that must pass before a merge. It continues after a failed stage,
 * so that one run shows all failures. It ends with one line: `N passed, N failed`. This counts all tests, plus one for
 * each stage without tests.
 *
 * Exit code 0 if nothing failed, 1 if something did, 2 for wrong usage, 130 or 143 when interrupted.
 *
 * `meridian test PATH...`, `--changed` and `--watch` run only some of the tests, during development.
 */
import { randomInt } from 'node:crypto'
import { constants } from 'node:os'
import { join, relative } from 'node:path'
import { performance } from 'node:perf_hooks'
import { parseArgs } from 'node:util'

import { messageOf } from '../../packages/topology/src/errors.ts'
import { runProgram } from './program.ts'
import { sourceTreeOf } from './results.ts'
import { pendingFiles, runRecorded } from './resume.ts'
import { runScheduled } from './schedule.ts'
import { selectedStages, STAGES, stagesNamed, titleOf } from './stages.ts'
import type { Stage, StageOutcome } from './stages.ts'
import { failureLines, slowest, sum, totalsLine } from './tally.ts'
import { isLeftOut } from './vitest-report.ts'

const SLOWEST_SHOWN_COUNT = 5
const LONG_PATH = /\.long\b|\btests\/long\b/

const USAGE = `usage: meridian test [--full | --all | --only STAGE,...] [--resume]
       meridian test [PATH...] [--changed[=COMMIT]] [--unit | --all] [--watch]

The first form runs these stages. Without a flag it takes at most ten minutes; --all includes --full:
${STAGES.map((stage) => `  ${titleOf(stage).replace(' ', '-').padEnd(15)} ${(stage.needs ?? '').padEnd(7)} ${stage.purpose}`).join('\n')}

  --only      these stages, such as lint,long-unit; int and long stand for all their parts
  --resume    skip the files that have passed on this source tree, and list those that have not passed at the end

The second form checks the types and runs some tests:
  PATH        tests in these files or folders, such as packages/topology
  --changed   tests that your changes can break: since the last commit, or since COMMIT
  --unit      none that starts real servers
  --all       those of the stage long too; without it, they run only if PATH names them
  --watch     stay, and run them again after each change
`

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}

type Choice =
  | { readonly kind: 'help' }
  | { readonly kind: 'wrong'; readonly complaint: string }
  | {
      readonly kind: 'stages'
      readonly stages: readonly Stage[]
      readonly leftOut?: readonly Stage[]
      /** Undefined for the second form of the command, whose results are not recorded. */
      readonly resumes?: boolean
    }
  | { readonly kind: 'watch'; readonly filters: readonly string[] }

function choose(args: readonly string[]): Choice {
  try {
    // `--changed` may have no value. parseArgs does not support that for an option that can have one.
    const { values, positionals } = parseArgs({
      args: args.map((arg) => (arg === '--changed' ? '--changed=HEAD' : arg)),
      allowPositionals: true,
      options: {
        only: { type: 'string', multiple: true },
        changed: { type: 'string' },
        full: { type: 'boolean' },
        all: { type: 'boolean' },
        resume: { type: 'boolean' },
        unit: { type: 'boolean' },
        watch: { type: 'boolean' },
        help: { type: 'boolean', short: 'h' },
      },
    })
    if (values.help === true) return { kind: 'help' }
    const filters = [
      ...positionals,
      ...(values.changed === undefined ? [] : [`--changed=${values.changed}`]),
      ...(values.unit === true ? ['--project', 'unit*'] : []),
    ]
    const wantsLong = values.all === true || positionals.some((path) => LONG_PATH.test(path))
    const isPartial = filters.length > 0 || values.watch === true
    const resumes = values.resume === true
    if (isPartial && resumes) return { kind: 'wrong', complaint: '--resume goes only with --full, --all or --only' }
    if (isPartial && values.unit !== true && !wantsLong) filters.push('--project', '!long-*')
    if (values.watch === true) return { kind: 'watch', filters }
    if (values.only === undefined && filters.length > 0) return { kind: 'stages', stages: selectedStages(filters) }
    if (values.only === undefined) {
      const runs = ({ needs }: Stage): boolean =>
        needs === undefined || values.all === true || (needs === '--full' && values.full === true)
      return { kind: 'stages', stages: STAGES.filter(runs), leftOut: STAGES.filter((stage) => !runs(stage)), resumes }
    }
    if (filters.length > 0) return { kind: 'wrong', complaint: '--only goes with nothing else but --resume' }
    const wanted = values.only.flatMap((list) => list.split(',')).map((name) => name.trim())
    const unknown = wanted.find((name) => stagesNamed(name).length === 0)
    if (unknown !== undefined) return { kind: 'wrong', complaint: `no stage is called "${unknown}"` }
    return { kind: 'stages', stages: STAGES.filter((stage) => wanted.flatMap(stagesNamed).includes(stage)), resumes }
  } catch (error) {
    return { kind: 'wrong', complaint: messageOf(error) }
  }
}

type Summarized = StageOutcome & { readonly summary: string }

/** Undefined if it was interrupted. */
async function runStage(
  stage: Stage,
  run: () => Promise<StageOutcome>,
  signal: AbortSignal,
): Promise<Summarized | undefined> {
  if (signal.aborted) return undefined
  const name = titleOf(stage)
  print(`\n== ${name}: ${stage.purpose}`)
  const beganMs = performance.now()
  const outcome = await run()
  if (signal.aborted) {
    print(`== ${name}: interrupted`)
    return undefined
  }
  for (const complaint of outcome.complaints) print(`== ${name}: ${complaint}`)
  const elapsed = ((performance.now() - beganMs) / 1000).toFixed(1)
  const verdict = outcome.failed > 0 ? 'FAILED' : outcome.passed === 0 && outcome.skipped > 0 ? 'skipped' : 'ok'
  const skipped = outcome.skipped === 0 ? '' : `, ${outcome.skipped} skipped`
  const summary = `== ${name}: ${verdict} in ${elapsed} s (${totalsLine(outcome)}${skipped})`
  print(summary)
  return { ...outcome, summary }
}

async function printPending(stages: readonly Stage[], root: string, tree: string): Promise<void> {
  const lines: string[] = []
  for (const stage of stages)
    for (const file of await pendingFiles(stage, root, tree)) lines.push(`  ${titleOf(stage)}: ${file}`)
  if (lines.length === 0) print('\nevery file of these stages has passed on this source tree')
  else print(['\nnot passed on this source tree, because it failed, was skipped or has not run', ...lines].join('\n'))
}

async function runStages(
  { stages, leftOut = [], resumes }: Choice & { kind: 'stages' },
  root: string,
  signal: AbortSignal,
): Promise<number> {
  const overlap = stages.length > 1 && stages.some(({ lane }) => lane !== undefined)
  // Otherwise two runs of vitest would draw over each other in a terminal.
  if (overlap) process.env['CI'] = '1'
  // One seed for all processes, so that the end of the run can name it.
  const seed = (process.env['MERIDIAN_SEED'] ||= String(randomInt(2 ** 32)))
  const tree = resumes === undefined ? undefined : sourceTreeOf(root)
  if (resumes === true && tree === undefined) print('--resume needs a git checkout, so every file runs')
  const run = (stage: Stage): Promise<StageOutcome> =>
    tree === undefined
      ? stage.run({ root, signal })
      : runRecorded(stage, { root, signal }, { tree, resumes: resumes === true })
  const ended = await runScheduled(stages, (stage) => runStage(stage, () => run(stage), signal))
  if (resumes === true && tree !== undefined) await printPending(stages, root, tree)
  const outcomes = ended.filter((outcome) => outcome !== undefined)
  if (signal.aborted) return 1
  const tests = outcomes.flatMap((outcome) => outcome.tests)
  const timed = slowest(tests, SLOWEST_SHOWN_COUNT)
  if (timed.length > 0) print('\nslowest tests')
  for (const { name, file, durationMs } of timed) {
    print(`  ${(durationMs / 1000).toFixed(2).padStart(7)} s  ${relative(root, file)}: ${name}`)
  }
  const failures = failureLines(tests, root)
  if (failures.length > 0) print([`\nfailed tests, with MERIDIAN_SEED=${seed}`, ...failures].join('\n'))
  const total = sum(outcomes)
  print('')
  if (overlap) for (const { summary } of outcomes) print(summary)
  for (const line of new Set(outcomes.flatMap(({ complaints }) => complaints).filter(isLeftOut))) print(line)
  for (const [flag, some] of Map.groupBy(leftOut, ({ needs }) => needs))
    print(`left out: ${[...new Set(some.map(({ name }) => name))].join(', ')}. ./meridian test ${flag} runs these too`)
  if (total.skipped > 0) print(`${total.skipped} skipped`)
  print(totalsLine(total))
  return total.failed === 0 ? 0 : 1
}

const root = join(import.meta.dirname, '..', '..')
const chosen = choose(process.argv.slice(2))
if (chosen.kind === 'help') {
  process.stdout.write(USAGE)
} else if (chosen.kind === 'wrong') {
  process.stderr.write(`meridian test: ${chosen.complaint}\n${USAGE}`)
  process.exitCode = 2
} else {
  const interruption = new AbortController()
  const { signal } = interruption
  let interrupted: NodeJS.Signals | undefined
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(name, () => {
      interrupted ??= name
      interruption.abort()
    })
  }
  const code =
    chosen.kind === 'watch'
      ? await runProgram('vitest', ['watch', ...chosen.filters], { cwd: root, signal, interactive: true })
      : await runStages(chosen, root, signal)
  process.exitCode = interrupted === undefined ? code : 128 + constants.signals[interrupted]
}
