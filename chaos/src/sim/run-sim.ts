import { writeFile } from 'node:fs/promises'
import { formatEvent } from '@meridian/history'
import { EXIT_CODES } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import { formatCount } from '../report/figures.ts'
import { Printer } from '../report/printer.ts'
import type { TextSink } from '../report/printer.ts'
import { formatTable } from '../report/table.ts'
import type { FaultStep } from './faults/fault-step.ts'
import { eventsBeforeViolation } from './last-events.ts'
import { mutantNamed } from './mutants/registry.ts'
import { runMutants } from './mutants/run-mutants.ts'
import { brokenOf, lineOf, outcomeOf } from './outcome.ts'
import { EXERCISED, ROLLOUTS_EXERCISED, runSeed, UPKEEP_EXERCISED } from './run-seed.ts'
import type { SimRun } from './run-seed.ts'
import { shrink } from './shrink.ts'
import { loadRun, profileNamed, saveRun } from './sim-file.ts'
import type { Profile } from './cluster/plan.ts'

export interface SimCommandOptions {
  readonly seed: number
  readonly seeds: number
  readonly profile: string
  readonly json: boolean
  readonly checkDeterminism: boolean
  /** Instead of seeds: test whether the checkers notice the mutants. */
  readonly mutants: boolean
  /** With mutants: names of those to test; undefined: all. */
  readonly only: readonly string[] | undefined
  readonly replay: string | undefined
  /** Folder for failed runs. */
  readonly folder: string
  readonly out: TextSink
  readonly err: TextSink
  readonly isTty: boolean
  readonly nowMs: () => number
  readonly signal: AbortSignal
}

/** From this number of seeds on, every kind of event must have occurred. */
const TELLING_SEEDS = 20
/** Maximum number of violations that are printed for one seed. */
const BROKEN_TOLD_MAX = 4

/** `meridian sim`. @returns the exit code: 0 when every seed passed, 6 when one failed or proved nothing */
export async function runSim(options: SimCommandOptions): Promise<number> {
  const { profile: name, mutants, replay, err, isTty, nowMs } = options
  const profile = profileNamed(name)
  if (profile === undefined) throw new MeridianError('INVALID_ARGUMENT', `unknown profile ${name}`)
  const printer = new Printer(err, isTty, nowMs)
  // Runs create thousands of errors and nobody reads their stack traces.
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  try {
    if (replay !== undefined) return await replayFile(options, replay, printer)
    if (mutants) return await runMutants(options, printer)
    return await runSeeds(options, profile, printer)
  } finally {
    Error.stackTraceLimit = stackTraceLimit
  }
}

async function runSeeds(options: SimCommandOptions, profile: Profile, printer: Printer): Promise<number> {
  const { seed: first, seeds, json, checkDeterminism, folder, out, nowMs, signal } = options
  const begunMs = nowMs()
  const totals = new Map<string, number>()
  const rows: string[][] = []
  const outcomes = { pass: 0, fail: 0, void: 0 }
  for (let seed = first; seed < first + seeds && !signal.aborted; seed++) {
    const run = await runSeed(seed, profile)
    let outcome = outcomeOf(run)
    let file: string | undefined
    if (checkDeterminism) {
      const again = await runSeed(seed, profile)
      if (again.traceHash !== run.traceHash) {
        outcome = 'fail'
        printer.text(`seed ${seed}: two runs with the same seed differ: ${run.traceHash} and ${again.traceHash}`)
      }
    }
    if (brokenOf(run).length > 0) {
      printer.lines([`seed ${seed} FAILED`, ...complaintsOf(run).map((line) => `  ${line}`)])
      file = await shrunk(run, profile, folder, printer, signal)
    }
    outcomes[outcome] += 1
    for (const [what, count] of Object.entries(run.counts)) totals.set(what, (totals.get(what) ?? 0) + count)
    if (json) out.write(`${lineOf({ ...run }, { outcome, ...(file === undefined ? {} : { file }) })}\n`)
    else if (outcome !== 'pass') rows.push([String(seed), outcome, brokenOf(run).join(' ') || (run.voidBecause ?? '')])
    printer.progress(`${seed - first + 1} of ${seeds} seeds, ${outcomes.fail} failed, ${outcomes.void} void`)
  }
  const tookMs = nowMs() - begunMs
  const done = outcomes.pass + outcomes.fail + outcomes.void
  if (!json) {
    if (rows.length > 0) printer.lines(formatTable([{ title: 'seed' }, { title: 'outcome' }, { title: 'why' }], rows))
    const shown = [...totals].map(([what, count]) => [what, formatCount(count)])
    printer.lines(formatTable([{ title: 'event' }, { title: 'count', align: 'right' }], shown))
  }
  const perMinute = Math.round((done * 60_000) / Math.max(1, tookMs))
  printer.text(
    `${done} seeds of profile ${profile.name}: ${outcomes.pass} passed, ${outcomes.fail} failed, ${outcomes.void} void; ${perMinute} seeds per minute.`,
  )
  if (signal.aborted) return EXIT_CODES.interrupted
  // Only events that this profile counts.
  const expected: readonly string[] = profile.upkeep
    ? UPKEEP_EXERCISED
    : [...EXERCISED, ...(profile.rollouts ? ROLLOUTS_EXERCISED : [])]
  const never = done < TELLING_SEEDS ? [] : expected.filter((what) => totals.get(what) === 0)
  if (never.length > 0)
    printer.text(`The whole result is void: these events did not occur in ${done} seeds: ${never.join(', ')}.`)
  return outcomes.fail + outcomes.void + never.length === 0 ? 0 : EXIT_CODES.findings
}

export function complaintsOf(run: SimRun): string[] {
  const broken = run.verdicts.filter(({ verdict }) => verdict === 'invalid')
  const told = [...run.failures, ...broken.map(({ invariant, name, why }) => `${invariant} ${name}: ${why}`)]
  const more = told.length - BROKEN_TOLD_MAX
  return [...told.slice(0, BROKEN_TOLD_MAX), ...(more > 0 ? [`and ${more} more`] : [])]
}

/** Removes faults that the failure does not need, and saves the rest in a file. */
async function shrunk(
  run: SimRun,
  profile: Profile,
  folder: string,
  printer: Printer,
  signal: AbortSignal,
): Promise<string> {
  const broken = new Set(brokenOf(run))
  let smallest = run
  const fails = async (faults: readonly FaultStep[]): Promise<boolean> => {
    const tried = await runSeed(run.seed, profile, { faults })
    printer.progress(`seed ${run.seed}: ${faults.length} of ${run.faults.length} faults`)
    if (!brokenOf(tried).some((name) => broken.has(name))) return false
    smallest = tried
    return true
  }
  await shrink(run.faults, fails, signal)
  const path = await saveRun(folder, smallest, profile)
  // The command has its own line, even if the line is long, so that people can copy it.
  printer.lines([
    `  saved with ${smallest.faults.length} of ${run.faults.length} faults; repeat it with:`,
    `  meridian sim --replay ${path}`,
  ])
  return path
}

async function replayFile(options: SimCommandOptions, path: string, printer: Printer): Promise<number> {
  const { json, out } = options
  const file = await loadRun(path)
  const base = profileNamed(file.profile)
  if (base === undefined) throw new Error('assertion: a saved run without a profile')
  const mutant = file.mutant === undefined ? undefined : mutantNamed(file.mutant)
  const profile = { ...base, faultyMs: file.faultyMs }
  const trace: string[] = []
  const run = await runSeed(file.seed, profile, {
    faults: file.faults,
    trace: ({ scheduler }) => void (scheduler.trace.lines = trace),
    ...(mutant && { mutant }),
  })
  if (json) out.write(`${lineOf(run)}\n`)
  printer.lines(file.faults.map(({ atMs, forMs, kind, target }) => `  ${atMs} ms: ${kind} ${target} for ${forMs} ms`))
  printer.lines(complaintsOf(run))
  const last = eventsBeforeViolation(run).map((event) => `  ${formatEvent(event).trimEnd()}`)
  if (last.length > 0) printer.lines(['the last events up to the first violation:', ...last])
  for (const [ending, lines] of [
    ['history.jsonl', run.history.map((event) => formatEvent(event).trimEnd())],
    ['trace.txt', trace],
  ] as const) {
    if (lines.length === 0) continue
    const written = `${path.replace(/\.json$/, '')}.${ending}`
    await writeFile(written, `${lines.join('\n')}\n`)
    printer.lines([`written: ${written}`])
  }
  if (run.traceHash !== file.traceHash)
    printer.text(
      `The code has changed since this run was saved: the trace was ${file.traceHash} and is now ${run.traceHash}.`,
    )
  const outcome = outcomeOf(run)
  printer.text(`seed ${file.seed}: ${outcome}; violations: ${brokenOf(run).join(' ') || 'none'}`)
  return outcome === 'pass' ? 0 : EXIT_CODES.findings
}
