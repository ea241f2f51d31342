import type { HistoryEvent } from '@meridian/history'
import { ALL_CHECKERS, judgeAll } from '@meridian/history/checkers'
import type { SimRun } from './run-seed.ts'

const SHOWN_MAX = 10

/**
 * The event with which a checker first sees its violation, and the last ones before it about the processes, shards and tokens that
 * the checker names. Empty if nothing is violated.
 */
export function eventsBeforeViolation({ history, verdicts }: Pick<SimRun, 'history' | 'verdicts'>): HistoryEvent[] {
  const broken = verdicts.find(({ verdict }) => verdict === 'invalid')
  if (broken === undefined) return []
  const [violation = ''] = broken.why.split('; ')
  const checkers = ALL_CHECKERS.filter(({ name }) => name === broken.name)
  let [good, bad] = [0, history.length]
  while (bad - good > 1) {
    const middle = (good + bad) >>> 1
    if (judgeAll(history.slice(0, middle), checkers).some(({ why }) => why.includes(violation))) bad = middle
    else good = middle
  }
  // Names have a dot, a dash or a slash. Plain words and numbers would match too much.
  const names = new Set<unknown>(violation.match(/\w+(?:[./-]\w+)+/g))
  const before = history.slice(0, good).filter((event) => Object.values(event).some((value) => names.has(value)))
  return [...before.slice(1 - SHOWN_MAX), ...history.slice(good, bad)]
}
