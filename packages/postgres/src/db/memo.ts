function areSame(a: readonly unknown[], b: readonly unknown[]): boolean {
  if (a.length !== b.length) return false
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false
  return true
}

/** Remembers the last result for each first argument, while the others stay the same objects. `compute` must be pure. */
export function memo<Args extends readonly [object, ...unknown[]], T>(
  compute: (...args: Args) => T,
): (...args: Args) => T {
  const known = new WeakMap<object, { args: Args; result: T }>()
  return (...args) => {
    const last = known.get(args[0])
    if (last !== undefined && areSame(last.args, args)) return last.result
    const result = compute(...args)
    if (last === undefined) known.set(args[0], { args, result })
    else {
      last.args = args
      last.result = result
    }
    return result
  }
}
