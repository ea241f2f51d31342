import { Analyzer } from '@meridian/postgres/statements'
import { TimeSlice } from '../scan/time-slice.ts'
import { StatementWatch } from '../sql/statement-watch.ts'

// All sessions of a proxy share its main thread. Tests use this file to show that one client's long SQL cannot block the other
// sessions: it counts the characters that the thread reads without yielding, which does not depend on the machine's load.

/** The SQL that the proxies of this process have read without a worker thread. */
export interface MainThreadWork extends Disposable {
  /** The number of statements that went to a database. */
  statements: number
  /** The most characters that were scanned or analyzed in one turn of the event loop. */
  mostCharsInOneTurn: number
}

/** Replaces a method by one that is given a call of the original, until the result is disposed. */
function wrap<T extends object>(
  target: T,
  name: keyof T,
  around: (original: () => unknown, self: T, first: unknown) => unknown,
): Disposable {
  const method = target[name] as (...args: unknown[]) => unknown
  Reflect.set(target, name, function (this: T, ...args: unknown[]) {
    return around(() => method.apply(this, args), this, args[0])
  })
  return { [Symbol.dispose]: () => void Reflect.set(target, name, method) }
}

/** Starts counting, until the result is disposed. */
export function countMainThreadWork(): MainThreadWork {
  const wrappers = new DisposableStack()
  const work = { statements: 0, mostCharsInOneTurn: 0, [Symbol.dispose]: () => wrappers.dispose() }
  let [chars, nowMs] = [0, 0]
  const count = (sql = ''): void => {
    if (chars === 0) setImmediate(() => (chars = 0))
    chars += sql.length
    work.mostCharsInOneTurn = Math.max(work.mostCharsInOneTurn, chars)
  }
  wrappers.use(
    wrap(Analyzer.prototype, 'analyze', (analyze, _, sql) => {
      count(String(sql))
      return analyze()
    }),
  )
  wrappers.use(
    wrap(StatementWatch.prototype, 'sent', (sent, { statement }) => {
      if (statement !== undefined) work.statements++
      // `scanned` is the result of a worker thread. Without it, the main thread has scanned the text.
      if (statement?.scanned === undefined) count(statement?.sql)
      return sent()
    }),
  )
  // A `TimeSlice` makes a session yield when it has used its time. Its clock advances by a second at each reading here, so
  // the session yields as early as it may, on any machine.
  wrappers.use(
    wrap(TimeSlice.prototype, 'count', (original) => {
      using _clock = wrap(performance, 'now', () => (nowMs += 1000))
      return original()
    }),
  )
  return work
}
