/** The result of one stage, or of all. */
export interface Tally {
  readonly passed: number
  readonly failed: number
  readonly skipped: number
}

export interface TimedTest {
  readonly name: string
  readonly file: string
  readonly durationMs: number
  /** Why it failed, with the stack. */
  readonly failure?: string
}

/** The result of one project in vitest's JSON report. */
export interface VitestOutcome extends Tally {
  readonly tests: readonly TimedTest[]
  /** Failures outside of tests, one sentence each. Each is counted in `failed`. */
  readonly complaints: readonly string[]
}

export function sum(tallies: readonly Tally[]): Tally {
  const total = { passed: 0, failed: 0, skipped: 0 }
  for (const tally of tallies) {
    total.passed += tally.passed
    total.failed += tally.failed
    total.skipped += tally.skipped
  }
  return total
}

/** The last line of a run. CI reads it. */
export function totalsLine(tally: Tally): string {
  return `${tally.passed} passed, ${tally.failed} failed`
}

export function slowest(tests: readonly TimedTest[], count: number): readonly TimedTest[] {
  return tests.toSorted((left, right) => right.durationMs - left.durationMs).slice(0, count)
}

const FAILURE = { shownMax: 10, linesMax: 4, widthMax: 200 }

/**
 * The failed tests in short, for the end of a run: the output of three lanes is long, and CI keeps only a part of it.
 *
 * @param root the checkout, which is left out of paths
 */
export function failureLines(tests: readonly TimedTest[], root: string): readonly string[] {
  const failed = tests.filter(({ failure }) => failure !== undefined)
  const lines = failed.slice(0, FAILURE.shownMax).flatMap(({ file, name, failure = '' }) => {
    const all = failure.split('\n').map((line) => line.trim().replace(/\?vitest=\d+/, ''))
    const reason = all.filter((line) => line !== '' && !line.startsWith('at ')).slice(0, FAILURE.linesMax)
    const place = all.filter((line) => line.startsWith('at ') && line.includes(file)).slice(0, 1)
    return [`  FAIL ${file}: ${name}`, ...[...reason, ...place].map((line) => `    ${line}`)]
  })
  if (failed.length > FAILURE.shownMax) lines.push(`  and ${failed.length - FAILURE.shownMax} more`)
  return lines.map((line) => line.replaceAll('file://', '').replaceAll(`${root}/`, '').slice(0, FAILURE.widthMax))
}
