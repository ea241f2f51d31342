import type { SeededRandom } from '@meridian/testkit'

/**
 * Generates a query to fuzz the statement analyzer, which must decide whether a statement reads only one tenant's rows.
 *
 * The tables `a`, `b`, `c` and `g` have the integer columns `id`, `t` (the tenant), `x` and `p`. The joins, subqueries
 * and conditions often come close to confining the query to `t = 1`. Inner aliases hide outer ones.
 */
export function randomStatement(random: SeededRandom): string {
  const below = (limit: number): number => random.int(limit)
  const pick = <T>(list: readonly T[]): T => random.pick(list)

  function atom(names: readonly string[], depth: number): string {
    const [u, w] = [pick(names), pick(names)]
    const nested = [
      () => `${pick(['', 'not '])}exists (${query(names, depth - 1)})`,
      () =>
        `${u}.${pick(['t', 'p', 'id'])} ${pick(['in', 'in', 'not in', '= all'])} (${query(names, depth - 1, pick(['t', 'p', 'id']))})`,
    ]
    return pick([
      () => `${u}.t = 1`,
      () => `${u}.t = 1`,
      () => `${u}.t = ${w}.t`,
      () => `${u}.t = ${w}.t`,
      () => `${u}.p = ${w}.${pick(['id', 'id', 'p'])}`,
      () => `${u}.${pick(['t', 'x', 'id'])} = ${w}.${pick(['x', 'id'])}`,
      () => `${u}.${pick(['x = 1', 'id = 3', 'p = 3', 'id is null'])}`,
      () => `(${atom(names, 0)} or ${atom(names, 0)})`,
      ...(depth > 0 ? nested : []),
    ])()
  }
  const condition = (names: readonly string[], depth: number): string =>
    Array.from({ length: 1 + below(3) }, () => atom(names, depth)).join(' and ')

  function from(names: readonly string[], outer: readonly string[], depth: number): string {
    const table = pick(['a', 'b', 'c', 'g'])
    if (names.length === 1) {
      if (below(8) > 0) return `${table} ${names[0]}`
      return `(select * from ${table} s where ${condition(['s', 's', ...outer], 0)} order by id limit 2) ${names[0]}`
    }
    const cut = 1 + below(names.length - 1)
    const [left, right, kind] = [names.slice(0, cut), names.slice(cut), pick(['', '', 'left', 'left', 'right', 'full'])]
    const on =
      kind === 'full'
        ? `${left[0]}.t = ${right[0]}.t and ${pick(names)}.t = 1`
        : condition([...names, ...names, ...outer], depth)
    return `(${from(left, outer, 0)} ${kind} join ${from(right, outer, 0)} on ${on})`
  }

  function query(outer: readonly string[], depth: number, column?: string): string {
    const first = outer.length === 0 ? 0 : below(5)
    const names = Array.from({ length: 1 + below(outer.length === 0 ? 3 : 2) }, (_, at) => `r${first + at}`)
    const shown = column === undefined ? names.map((name) => `${name}.id`).join(', ') : `${pick(names)}.${column}`
    return `select ${shown} from ${from(names, outer, depth)} where ${condition([...names, ...names, ...outer], depth)}`
  }
  if (below(4) > 0) return query([], 1)
  // The CTE `c` hides the table of that name.
  const columns = random.pick(['id, t, x, p', 'id, x as t, t as x, p'])
  const rows = `select ${columns} from ${pick(['a', 'b', 'c'])} s where ${condition(['s'], 0)} order by id limit 2`
  return `with c as (${rows}) ${query([], 1)}`
}
