/**
 * Runs `work` for each item, in their order, and at most `concurrentMax` at a time. A failure or an abort starts no more, and
 * aborts the signal that `work` has got. Once the running work has ended, it rejects with the first error.
 *
 * @param work returns undefined if it is done already. The next item then follows in the same turn
 */
export async function inParallel<T>(
  items: Iterable<T>,
  { concurrentMax, signal }: { readonly concurrentMax: number; readonly signal?: AbortSignal },
  work: (item: T, signal: AbortSignal) => Promise<void> | undefined,
): Promise<void> {
  const queue = Iterator.from(items)
  const failed = new AbortController()
  const ended = signal === undefined ? failed.signal : AbortSignal.any([signal, failed.signal])
  const errors: unknown[] = []
  const worker = async (): Promise<void> => {
    try {
      for (const item of queue) {
        ended.throwIfAborted()
        const running = work(item, ended)
        if (running !== undefined) await running
      }
    } catch (error) {
      errors.push(error)
      failed.abort()
    }
  }
  await Promise.all(Array.from({ length: concurrentMax }, worker))
  if (errors.length > 0) throw errors[0]
}
