/**
 * Remembers which test files have passed on a source tree, so that `meridian test --resume` can continue a run of several hours.
 * Each stage appends one JSON line for each finished file to `.cache/test-results/TREE/STAGE.jsonl`. The last line of a file counts.
 */
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { appendFileSync, existsSync, mkdirSync, readFileSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** The environment variable that tells the reporter inside vitest where the results of its stage go. */
export const RESULTS_VARIABLE = 'MERIDIAN_TEST_RESULTS'

/** Stands in place of a file for a stage that is one program, such as the linter. */
export const WHOLE_STAGE = 'the whole stage'

export interface FileResult {
  /** The test file, relative to the checkout, or {@link WHOLE_STAGE}. */
  readonly file: string
  /** The number of its tests that passed. It is 0 if any test failed, or was left out because the machine lacks something. */
  readonly passed: number
}

/** A digest of all files that git does not ignore, with uncommitted changes. Undefined outside of a git checkout. */
export function sourceTreeOf(root: string): string | undefined {
  const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard']
  const listed = spawnSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: Infinity })
  if (listed.status !== 0) return undefined
  const hash = createHash('sha256')
  for (const name of listed.stdout.split('\0').toSorted()) {
    const stats = statSync(join(root, name), { throwIfNoEntry: false })
    if (stats?.isFile()) hash.update(`${name}\0${stats.mode}\0${stats.size}\0`).update(readFileSync(join(root, name)))
  }
  return hash.digest('hex').slice(0, 16)
}

export function resultsPath(root: string, tree: string, stage: string): string {
  return join(root, '.cache', 'test-results', tree, `${stage}.jsonl`)
}

export function recordResult(path: string, result: FileResult): void {
  mkdirSync(dirname(path), { recursive: true })
  // The leading line break separates this result from a line that a crash has left incomplete.
  appendFileSync(path, `\n${JSON.stringify(result)}`)
}

/** The files whose last run has passed, each with its number of tests. */
export function passedFiles(path: string): ReadonlyMap<string, number> {
  const files = new Map<string, number>()
  const lines = existsSync(path) ? readFileSync(path, 'utf8').split('\n') : []
  for (const line of lines.filter((each) => each.endsWith('}'))) {
    const { file, passed } = JSON.parse(line) as FileResult
    if (passed > 0) files.set(file, passed)
    else files.delete(file)
  }
  return files
}
