import type { TimedTest, VitestOutcome } from './tally.ts'

/**
 * Counts the results in vitest's JSON report. Stricter than vitest:
 * - A file that failed as a whole counts as a failure, even if it has no test.
 * - A run that executed no test has failed, except with `maySkipAll`: a resumed stage may have only skipped files left.
 * - A run has also failed if it exits non-zero without naming a failed test (an unhandled rejection, a missing report).
 *
 * @param report the parsed report, or undefined if there is none
 * @param exitCode exit code of vitest
 */
export function countReport(
  report: unknown,
  exitCode: number,
  { maySkipAll = false }: { readonly maySkipAll?: boolean } = {},
): VitestOutcome {
  const tests: TimedTest[] = []
  const complaints: string[] = []
  const leftOut = new Set<string>()
  let passed = 0
  let failed = 0
  let skipped = 0
  for (const file of recordsOf(report, 'testResults')) {
    const name = textOf(file, 'name')
    let failedInFile = 0
    for (const test of recordsOf(file, 'assertionResults')) {
      const status = textOf(test, 'status')
      if (status === 'passed') passed += 1
      else if (status === 'failed') failedInFile += 1
      else skipped += 1
      const suite = firstTextOf(test, 'ancestorTitles')
      if (isLeftOut(suite)) leftOut.add(suite)
      const durationMs = typeof test['duration'] === 'number' ? test['duration'] : 0
      const failure = status === 'failed' ? { failure: firstTextOf(test, 'failureMessages') } : {}
      tests.push({ name: textOf(test, 'fullName'), file: name, durationMs, ...failure })
    }
    if (textOf(file, 'status') === 'failed' && failedInFile === 0) {
      complaints.push(`${name} failed as a whole`)
      tests.push({ name: 'as a whole', file: name, durationMs: 0, failure: textOf(file, 'message') })
    }
    failed += failedInFile
  }
  if (report === undefined) complaints.push('vitest left no report')
  else if (passed + failed === 0 && !(maySkipAll && skipped > 0)) complaints.push('no test was executed')
  if (exitCode !== 0 && failed === 0 && complaints.length === 0) {
    complaints.push(`vitest ended with exit code ${exitCode} although no test failed`)
  }
  return { passed, failed: failed + complaints.length, skipped, tests, complaints: [...complaints, ...leftOut] }
}

/** Whether a complaint says that the machine lacks something for a check. */
export const isLeftOut = (complaint: string): boolean => complaint.startsWith('left out: ')

type JsonRecord = Readonly<Record<string, unknown>>

function isRecord(value: unknown): value is JsonRecord {
  return typeof value === 'object' && value !== null
}

function recordsOf(holder: unknown, field: string): readonly JsonRecord[] {
  const value = isRecord(holder) ? holder[field] : undefined
  return Array.isArray(value) ? value.filter(isRecord) : []
}

function textOf(holder: JsonRecord, field: string): string {
  const value = holder[field]
  return typeof value === 'string' ? value : ''
}

function firstTextOf(holder: JsonRecord, field: string): string {
  const [first] = Array.isArray(holder[field]) ? (holder[field] as unknown[]) : []
  return typeof first === 'string' ? first : ''
}
