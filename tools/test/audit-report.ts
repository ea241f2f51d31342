import type { Tally } from './tally.ts'

/** By severity. */
type Counts = Readonly<Record<string, number>>

/**
 * Counts `pnpm audit --json` as one test. It is skipped without a report: not every machine reaches a registry that
 * answers such requests.
 */
export function countAudit(stdout: string, stderr: string): Tally & { readonly complaints: readonly string[] } {
  const counts = countsIn(stdout)
  if (counts === undefined) {
    const why = (stderr + stdout).replaceAll(/[\s│×]+/g, ' ').trim() || 'no answer in time'
    return {
      passed: 0,
      failed: 0,
      skipped: 1,
      complaints: [`left out: pnpm audit gave no report: ${why.slice(0, 300)}`],
    }
  }
  const found = Object.entries(counts).flatMap(([severity, count]) => (count > 0 ? [`${count} ${severity}`] : []))
  const failed = (counts['high'] ?? 0) + (counts['critical'] ?? 0) > 0 ? 1 : 0
  const complaints = found.length === 0 ? [] : [`known weaknesses: ${found.join(', ')}; see: pnpm audit --prod`]
  return { passed: 1 - failed, failed, skipped: 0, complaints }
}

function countsIn(text: string): Counts | undefined {
  try {
    return (JSON.parse(text) as { metadata?: { vulnerabilities?: Counts } }).metadata?.vulnerabilities
  } catch {
    return undefined
  }
}
