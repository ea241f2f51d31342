/** Resolves when somebody calls the `listeners`, `ms` have passed, or `signal` aborts. */
export function nextWake(listeners: Set<() => void>, ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const wake = (): void => {
      clearTimeout(timer)
      signal.removeEventListener('abort', wake)
      listeners.delete(wake)
      resolve()
    }
    const timer = setTimeout(wake, signal.aborted ? 0 : ms)
    signal.addEventListener('abort', wake)
    listeners.add(wake)
  })
}
