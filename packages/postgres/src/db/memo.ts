/** Remembers the last result for each first argument, while the others stay the same objects. `compute` must be pure. */
export function memo<Args extends readonly [object, ...unknown[]], T>(
  compute: (...args: Args) => T,
): (...args: Args) => T {
  const known = new WeakMap<object, { readonly args: Args; readonly result: T }>()
  return (...args) => {
    const last = known.get(args[0])
    if (last?.args.length === args.length && last.args.every((each, at) => each === args[at])) return last.result
    const result = compute(...args)
    known.set(args[0], { args, result })
    return result
  }
}
