import type { Answered } from './operations.ts'
import type { Findings } from './verdict.ts'

/**
 * If one operation was answered before another began, the later one has no lower position, and a higher one if it is a
 * write.
 *
 * @param where for messages; all positions are in one log
 */
export function checkRealTime(where: string, operations: readonly Answered[], findings: Findings): void {
  const ended = operations.toSorted((a, b) => a.returnedAt - b.returnedAt)
  let at = 0
  let highest: Answered | undefined
  for (const operation of operations.toSorted((a, b) => a.calledAt - b.calledAt)) {
    for (let next = ended[at]; next !== undefined && next.returnedAt < operation.calledAt; next = ended[(at += 1)]) {
      if (highest === undefined || highest.idx < next.idx) highest = next
    }
    if (highest === undefined) continue
    const { idx, key, name, f } = operation
    if (idx < highest.idx || (idx === highest.idx && f !== 'read')) {
      findings.violation(
        `${where}: ${key} of ${name} has index ${idx}, but began after ${highest.key} of ${highest.name} was acknowledged at ${highest.idx}`,
      )
    }
  }
}
