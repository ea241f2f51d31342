/** Collects calls that run in step, such as those of one `Promise.all`, by key. It waits for one microtask. */
export class Gathering<Item, Result> {
  readonly #open = new Map<string, { readonly items: Item[]; readonly result: Promise<Result> }>()
  readonly #work: (items: readonly Item[]) => Result | Promise<Result>

  /** @param work runs once for all calls with one key, in the context of the first */
  constructor(work: (items: readonly Item[]) => Result | Promise<Result>) {
    this.#work = work
  }

  add(item: Item, key = ''): Promise<Result> {
    const open = this.#open.get(key)
    if (open !== undefined) {
      open.items.push(item)
      return open.result
    }
    const items = [item]
    const result = Promise.resolve().then(() => {
      this.#open.delete(key)
      return this.#work(items)
    })
    this.#open.set(key, { items, result })
    return result
  }
}

/** Runs `work` until nobody waits for it any more. */
export async function whileWanted<T>(
  signals: readonly AbortSignal[],
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const unwanted = new AbortController()
  const look = (): void => {
    if (signals.every(({ aborted }) => aborted)) unwanted.abort(signals[0]?.reason)
  }
  for (const signal of signals) signal.addEventListener('abort', look)
  look()
  try {
    return await work(unwanted.signal)
  } finally {
    for (const signal of signals) signal.removeEventListener('abort', look)
  }
}
