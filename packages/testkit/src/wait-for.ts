import { performance } from 'node:perf_hooks'
import { setTimeout as delay } from 'node:timers/promises'

/** Results of a probe that mean "not yet". `0` and `''` count as answers. */
export type NotYet = false | undefined | null

export interface WaitOptions {
  /** Milliseconds until the wait fails. Default 25 000: less than the limit of a unit test, and enough for a busy machine. */
  timeoutMs?: number
  /** Milliseconds between the end of one probe and the start of the next. Default 20. */
  everyMs?: number
  /** Appended to the error message of a failed wait: logs, member lists, anything that helps to explain it. */
  diagnose?: () => string | Promise<string>
  /** Returns a reason to fail at once, for instance "the process has exited". Called before every probe. */
  giveUp?: () => string | undefined
  /** Whether an error of the probe means "not yet". Any other error fails the wait at once. By default, every error does mean that. */
  retries?: (error: unknown) => boolean
}

const DIAGNOSE_TIMEOUT_MS = 2_000

/**
 * Polls until the probe returns an answer, and returns it. A probe that throws counts as "not yet". The wait is limited
 * even if a probe never settles; such a probe is abandoned, not cancelled. Throws an Error with the awaited condition,
 * the time, the last answer or error, and the diagnostics.
 */
export async function waitFor<T>(
  what: string,
  probe: () => T | NotYet | Promise<T | NotYet>,
  options: WaitOptions = {},
): Promise<T> {
  const { timeoutMs = 25_000, everyMs = 20, diagnose, giveUp, retries } = options
  const begun = performance.now()
  let probes = 0
  let last = 'the first probe has not answered'
  let cause: unknown

  const fail = async (why: string): Promise<never> => {
    const waitedMs = Math.round(performance.now() - begun)
    const lines = [`${what}: ${why} after ${waitedMs} ms and ${probes} probes; last: ${last}`]
    if (diagnose) lines.push(await diagnosis(diagnose))
    throw new Error(lines.join('\n'), { cause })
  }

  for (;;) {
    const reason = giveUp?.()
    if (reason !== undefined) return fail(`gave up (${reason})`)
    const leftMs = timeoutMs - (performance.now() - begun)
    if (leftMs <= 0) return fail('timed out')
    probes += 1
    const outcome = await within(leftMs, probe)
    switch (outcome.kind) {
      case 'answered':
        if (outcome.value !== false && outcome.value !== undefined && outcome.value !== null) return outcome.value
        last = String(outcome.value)
        cause = undefined
        break
      case 'threw':
        last = String(outcome.error)
        cause = outcome.error
        if (retries?.(cause) === false) return fail('got an error that this wait does not retry')
        break
      case 'hung':
        last += ' (and the last probe never settled)'
        return fail('timed out')
    }
    await delay(everyMs)
  }
}

type Outcome<T> = { kind: 'answered'; value: T } | { kind: 'threw'; error: unknown } | { kind: 'hung' }

async function within<T>(limitMs: number, task: () => T | Promise<T>): Promise<Outcome<T>> {
  const timer = new AbortController()
  const settled = (async (): Promise<Outcome<T>> => {
    try {
      return { kind: 'answered', value: await task() }
    } catch (error) {
      return { kind: 'threw', error }
    }
  })()
  const hung = delay<Outcome<T>>(limitMs, { kind: 'hung' }, { signal: timer.signal }).catch(
    // Only the abort below rejects it, and then the race is already over.
    (): Outcome<T> => ({ kind: 'hung' }),
  )
  try {
    return await Promise.race([settled, hung])
  } finally {
    timer.abort()
  }
}

async function diagnosis(diagnose: () => string | Promise<string>): Promise<string> {
  const outcome = await within(DIAGNOSE_TIMEOUT_MS, diagnose)
  switch (outcome.kind) {
    case 'answered':
      return outcome.value
    case 'threw':
      return `(the diagnosis threw: ${String(outcome.error)})`
    case 'hung':
      return '(the diagnosis did not answer)'
  }
}
