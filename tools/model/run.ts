/**
 * `meridian model [--only NAME,...] [--wide] [--json]`: checks the models of chaos/models with Spin. Each model must
 * hold, and each of its mutants must be refuted. `--wide` checks only the models with larger bounds, without mutants.
 * This takes minutes and gigabytes. A run that reaches its limit of time or memory proves nothing and fails.
 *
 * Exit code 0 if every result is the expected one, 1 if one is not or a tool is missing, 2 for wrong usage.
 */
import { execFile } from 'node:child_process'
import { copyFile, mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { parseArgs } from 'node:util'

import { inParallel } from '../../packages/loop/src/in-parallel.ts'
import { messageOf } from '../../packages/topology/src/errors.ts'

const MODELS = join(import.meta.dirname, '..', '..', 'chaos', 'models')
const RUNS_AT_ONCE = 2
/** Much more than a step takes on an idle machine. */
const STEP_TIMEOUT_MS = 240_000
const STEP_TIMEOUT_WIDE_MS = 1_800_000
const MEMORY_MIB_MAX = 1500
const MEMORY_MIB_WIDE_MAX = 6000
const DEPTH_MAX = 100_000
/** Most mutants are refuted sooner than the default table of 128 MB is cleared. The table grows when it is full. */
const SMALL_HASH_TABLE = '-w20'
const OUTPUT_BYTES_MAX = 4 * 1024 * 1024
/** If this macro is 1, the model's bounds are wider. */
const WIDER = 'WIDER'

interface Run {
  readonly model: string
  /** Undefined for the model without a mutant. */
  readonly mutant: string | undefined
  readonly wide: boolean
}

interface RunResult extends Run {
  readonly outcome: 'holds' | 'refuted' | 'unknown'
  readonly expected: boolean
  readonly states: number
  readonly durationMs: number
  readonly why: string | undefined
}

interface Ended {
  readonly ok: boolean
  readonly output: string
}

async function program(command: string, args: readonly string[], cwd: string, timeout: number): Promise<Ended> {
  const { promise, resolve } = Promise.withResolvers<Ended>()
  const options = { cwd, timeout, killSignal: 'SIGKILL', maxBuffer: OUTPUT_BYTES_MAX } as const
  execFile(command, args, options, (error, stdout, stderr) =>
    resolve({ ok: error === null, output: `${stdout}${stderr}${error === null ? '' : `\n${error.message}`}` }),
  )
  return await promise
}

/**
 * @throws Error if the table in the head and the switches in the text differ, because a mutant that never runs proves
 * nothing
 */
async function runsOf(model: string, wide: boolean): Promise<Run[]> {
  const text = await readFile(join(MODELS, `${model}.pml`), 'utf8')
  if (wide) return text.includes(WIDER) ? [{ model, mutant: undefined, wide }] : []
  const named = [...text.matchAll(/^ \* mutant (\w+)/gm)].flatMap((match) => match[1] ?? [])
  const used = [...text.matchAll(/^#(?:ifn?def (\w+)|(?:el)?if (.*))$/gm)].flatMap((match) =>
    match[1] === undefined
      ? [...(match[2] ?? '').matchAll(/defined\((\w+)\)/g)].flatMap((d) => d[1] ?? [])
      : [match[1]],
  )
  const differ = new Set(named).symmetricDifference(new Set(used.filter((name) => name !== WIDER)))
  if (differ.size > 0) throw new Error(`${model}.pml: named or used, but not both: ${[...differ].join(', ')}`)
  return [undefined, ...named].map((mutant) => ({ model, mutant, wide }))
}

async function check(run: Run, spin: string): Promise<RunResult> {
  const began = performance.now()
  const folder = await mkdtemp(join(tmpdir(), 'meridian-model-'))
  try {
    const file = `${run.model}.pml`
    await copyFile(join(MODELS, file), join(folder, file))
    const flags = run.wide ? [`-D${WIDER}=1`] : run.mutant === undefined ? [] : [`-D${run.mutant}`]
    const steps: readonly (readonly [string, readonly string[]])[] = [
      [spin, ['-a', ...flags, file]],
      [
        'gcc',
        [
          run.mutant === undefined ? '-Og' : '-O0',
          '-w',
          '-DSAFETY',
          `-DMEMLIM=${run.wide ? MEMORY_MIB_WIDE_MAX : MEMORY_MIB_MAX}`,
          '-o',
          'pan',
          'pan.c',
        ],
      ],
      [join(folder, 'pan'), ['-n', `-m${DEPTH_MAX}`, ...(run.mutant === undefined ? [] : [SMALL_HASH_TABLE])]],
    ]
    let last: Ended = { ok: true, output: '' }
    for (const [command, args] of steps) {
      last = await program(command, args, folder, run.wide ? STEP_TIMEOUT_WIDE_MS : STEP_TIMEOUT_MS)
      if (!last.ok) break
    }
    const { ok, output } = last
    // If a model leaves the bounds of its own arrays, the model is broken. That says nothing about the protocol.
    const refuted = output.includes('assertion violated') && !output.includes('invalid array index')
    const holds =
      ok && /errors: 0\b/.test(output) && !/max search depth|out of memory|MEMLIM|not completed/.test(output)
    const outcome = refuted ? 'refuted' : holds ? 'holds' : 'unknown'
    return {
      ...run,
      outcome,
      expected: outcome === (run.mutant === undefined ? 'holds' : 'refuted'),
      states: Number(/(\d+) states, stored/.exec(output)?.[1] ?? 0),
      durationMs: Math.round(performance.now() - began),
      why: outcome === 'unknown' ? output.trim().slice(-500) : undefined,
    }
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

function print(verdict: RunResult): void {
  const name = [verdict.model, verdict.wide ? 'wide' : verdict.mutant].filter((part) => part !== undefined).join(' ')
  const seconds = (verdict.durationMs / 1000).toFixed(1)
  const judged = verdict.expected ? 'as expected' : 'NOT AS EXPECTED'
  process.stdout.write(
    `${name.padEnd(40)} ${String(verdict.states).padStart(9)} states ${seconds.padStart(5)} s  ${verdict.outcome}, ${judged}\n`,
  )
  if (verdict.why !== undefined) process.stdout.write(`  ${verdict.why.replaceAll('\n', '\n  ')}\n`)
}

async function main(): Promise<number> {
  const { values } = parseArgs({
    args: process.argv.slice(2),
    options: {
      only: { type: 'string', multiple: true },
      wide: { type: 'boolean' },
      json: { type: 'boolean' },
      help: { type: 'boolean', short: 'h' },
    },
  })
  const files = await readdir(MODELS)
  const models = files.filter((file) => file.endsWith('.pml')).map((file) => basename(file, '.pml'))
  if (values.help === true) {
    process.stdout.write(`usage: meridian model [--only NAME,...] [--wide] [--json]\n\n  ${models.join('\n  ')}\n`)
    return 0
  }
  const wanted = values.only?.flatMap((list) => list.split(','))
  const unknown = wanted?.find((name) => !models.includes(name))
  if (unknown !== undefined) {
    process.stderr.write(`meridian model: no model is called "${unknown}" (${models.join(', ')})\n`)
    return 2
  }
  const spin = process.env['MERIDIAN_SPIN'] ?? 'spin'
  const tools = [
    [spin, '-V', "spin: install Debian's package spin, or name it: MERIDIAN_SPIN=/path/to/spin"],
    ['gcc', '--version', 'gcc: Spin writes its checker in C; install gcc and have it on PATH'],
  ] as const
  for (const [command, flag, advice] of tools) {
    if ((await program(command, [flag], MODELS, STEP_TIMEOUT_MS)).ok) continue
    process.stderr.write(`meridian model: cannot run ${advice}\n`)
    return 1
  }
  // The runs that must hold take longest, so start them first.
  const wide = values.wide === true
  const runs = (await Promise.all((wanted ?? models).map((model) => runsOf(model, wide)))).flat()
  const queue = runs.toSorted((a, b) => Number(a.mutant !== undefined) - Number(b.mutant !== undefined))
  const verdicts: RunResult[] = []
  await inParallel(queue, { concurrentMax: wide ? 1 : RUNS_AT_ONCE }, async (run) => {
    const verdict = await check(run, spin)
    verdicts.push(verdict)
    if (values.json !== true) print(verdict)
  })
  if (values.json === true) process.stdout.write(`${JSON.stringify({ verdicts }, undefined, 2)}\n`)
  return verdicts.length > 0 && verdicts.every((verdict) => verdict.expected) ? 0 : 1
}

try {
  process.exitCode = await main()
} catch (error) {
  process.stderr.write(`meridian model: ${messageOf(error)}\n`)
  process.exitCode = error instanceof TypeError ? 2 : 1
}
