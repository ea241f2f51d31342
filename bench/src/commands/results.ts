import { execFileSync } from 'node:child_process'
import { cpus, loadavg } from 'node:os'
import { join } from 'node:path'
import { replaceFile } from '@meridian/deploy'
import { HOME } from '@meridian/cli'
import { speedFigures } from '../documents/speed-figures.ts'
import { jsonLines } from '../results-file.ts'

export const RESULTS_DIR = join(HOME, 'bench/results')

/** The measured commit, with `-dirty` when there are uncommitted changes outside of the results. */
export function checkout(): string {
  const git = (...args: string[]): string =>
    execFileSync('git', ['-C', HOME, ...args], { encoding: 'utf8', stdio: 'pipe' }).trim()
  try {
    const changed = git('status', '--porcelain', '--', '.', ':!bench/results')
    return `${git('rev-parse', 'HEAD')}${changed === '' ? '' : '-dirty'}`
  } catch {
    // A source archive has no git history, but can be measured.
    return 'unknown'
  }
}

/** A results file: a line about the run, and then `lines`. @param run what was measured, if the name of the file does not say it */
export function resultsText(run: object, lines: readonly object[]): string {
  const [cpu] = cpus()
  const machine = { node: process.version, cores: cpus().length, cpu: cpu?.model ?? '' }
  const load = Number(loadavg()[0]?.toFixed(1))
  return jsonLines([
    { bench: 'run', date: new Date().toISOString(), commit: checkout(), ...machine, load, ...run },
    ...lines,
  ])
}

/** Writes the results file of a benchmark, and prints it or its figures. @returns the exit code */
export async function publish(
  { json, out = RESULTS_DIR }: { readonly json?: boolean | undefined; readonly out?: string | undefined },
  name: string,
  text: string,
  figures: (text: string, file: string) => string = () => speedFigures(name, text),
): Promise<number> {
  const file = join(out, `${name}.jsonl`)
  await replaceFile(file, text)
  process.stdout.write(json === true ? text : `${figures(text, file)}\n`)
  return 0
}

/** Writes each file completely or not at all. @param files name to text @returns their paths */
export async function writeResults(dir: string, files: ReadonlyMap<string, string>): Promise<readonly string[]> {
  const written: string[] = []
  for (const [name, text] of files) {
    const file = join(dir, name)
    await replaceFile(file, text)
    written.push(file)
  }
  return written
}
