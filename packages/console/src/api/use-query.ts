import { useEffect, useState } from 'preact/hooks'
import { problemOf } from './problem.ts'
import type { Problem } from './problem.ts'

const TIMEOUT_MS = 15_000

interface Outcome<Data> {
  /** The last answer. It stays when a later call fails. */
  readonly data?: Data
  /** When it came, as `Date.now()`. */
  readonly atMs?: number
  /** Why the last call failed. */
  readonly problem?: Problem
}

export interface QueryState<Data> extends Outcome<Data> {
  readonly reload: () => void
}

/**
 * Calls `load`, and again when `inputs` change. An answer for other inputs is never returned.
 *
 * @param inputs what `load` depends on; compared as JSON
 * @param everyMs the pause before it is called again. A hidden tab makes no calls, and a refusal ends them.
 * @param isLast whether an answer cannot change any more
 */
export function useQuery<Data>(
  load: (signal: AbortSignal) => Promise<Data>,
  inputs: readonly unknown[],
  everyMs?: number,
  isLast?: (data: Data) => boolean,
): QueryState<Data> {
  const key = JSON.stringify(inputs)
  const [held, hold] = useState<Outcome<Data> & { readonly key: string }>({ key })
  const [round, setRound] = useState(0)
  useEffect(() => {
    const ended = new AbortController()
    const { signal } = ended
    let timer: ReturnType<typeof setTimeout> | undefined
    const again = (): void => {
      if (document.hidden) document.addEventListener('visibilitychange', again, { once: true, signal })
      else void call()
    }
    const call = async (): Promise<void> => {
      try {
        const data = await load(AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]))
        if (signal.aborted) return
        hold({ key, data, atMs: Date.now() })
        if (isLast?.(data)) return
      } catch (error) {
        if (signal.aborted) return
        const problem = problemOf(error)
        hold((before) => ({ ...(before.key === key && before), key, problem }))
        if (problem.isRefusal) return
      }
      if (everyMs !== undefined) timer = setTimeout(again, everyMs)
    }
    void call()
    return () => {
      ended.abort()
      clearTimeout(timer)
    }
  }, [key, round, everyMs])
  return { ...(held.key === key && held), reload: () => setRound((before) => before + 1) }
}
