import type { SeededRandom } from '@meridian/testkit'

const TABLES: readonly string[] = ['a', 'b', 'c', 'g']

/**
 * Generates a query to fuzz the statement analyzer, which must decide whether a statement reads only one tenant's rows.
 *
 * The tables `a`, `b`, `c` and `g` have the integer columns `id`, `t` (the tenant), `x` and `p`. The joins, subqueries
 * and conditions often come close to confining the query to `t = 1`. Inner aliases hide outer ones.
 *
 * @param isWrite generates an INSERT, UPDATE or MERGE of `c` instead
 */
export function randomStatement(random: SeededRandom, isWrite = false): string {
  const below = (limit: number): number => random.int(limit)
  const pick = <T>(list: readonly T[]): T => random.pick(list)

  function atom(names: readonly string[], depth: number): string {
    const [u, w] = [pick(names), pick(names)]
    const nested = [
      () =>
        `exists (select ${pick(['1', '*', 'count(*)', 'e.count', 'e.x'])} from ${pick(TABLES)} e where e.t = ${u}.t and ${condition(['e'], 0)}${pick(['', ' limit 1'])})`,
      () =>
        `${u}.${pick(['t', 'id'])} ${pick(['in', 'in', 'not in'])} (select e.${pick(['t', 'p'])} from ${derived('e', [])})`,
      () =>
        `(${u}.t, ${w}.x) in (select ${pick(['t, x', 'x, t'])} from ${pick(TABLES)} e${pick(['', ' where t = 1', ' order by id limit 2'])})`,
      () =>
        `${u}.${pick(['t', 'x'])} in (${query(names, 0, 't')} ${pick(['union', 'except'])} select t from g where id = 3)`,
      () => `(${atom(names, depth)} or ${atom(names, 0)})`,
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
      () => `${u}.${pick(['id < 3', 'x <> 1', 'x is null', 'p is not null', 't is null'])}`,
      () => `(${atom(names, 0)} or ${atom(names, 0)})`,
      () => `${u}.t = ${w}.t and (${atom([u], 0)} or ${atom([w], 0)})`,
      () => `${u}.p = ${w}.id and ${u}.${pick(['t = 1', 'id = 3'])}`,
      () => `(${u}.t = 1 and ${atom(names, 0)} or ${pick([`${u}.id = 3`, `${w}.t = 1`, `${u}.t = 2`, '1=0', '1=1'])})`,
      () =>
        pick([`${u}.t::bigint = (1)`, `${u}.t::bool::int = 1`, '1 = 0', '0=0', 'false', 'true', `${u}.x in (null)`]),
      ...(depth > 0 ? nested : []),
    ])()
  }
  const condition = (names: readonly string[], depth: number): string =>
    Array.from({ length: 1 + below(3) }, () => atom(names, depth)).join(' and ')

  /** Returns an entry of FROM that has the columns of a table, but is none. */
  function derived(name: string, outer: readonly string[]): string {
    const [table, columns] = [pick(TABLES), pick(['(id, t, x, p)', '(id, t, x, p)', '(id, x, t, p)'])]
    const subquery = (): string =>
      pick([
        () => `select * from ${table} s where ${condition(['s', 's', ...outer], 0)} order by id limit 2`,
        () => `select s.* from ${table} s order by id ${pick(['', 'limit 2', 'offset 2'])}`,
        () => `select id, ${pick(['t, x', 'x as t, t as x'])}, p from ${derived('s', outer)}`,
        () => `select distinct ${pick(['', 'on (x)'])} id, t, x, p from ${table} order by x, id`,
        () => `select id, t, (rank() over (${pick(['', 'partition by t'])} order by id))::int as x, p from ${table}`,
        () => `select min(id) as id, t, count(*)::int as x, p from ${table} group by ${pick(['t, p', 'cube (t, p)'])}`,
        () => `select min(id) as id, min(t) as t, x, max(p) as p from ${table} group by x`,
        () => `select s.id, ${pick(['s', 'z'])}.t, z.x, z.p from ${from(['s', 'z'], outer, 0)}`,
        () => `select 3 as id, ${pick([1, 2])} as t, 1 as x, 3 as p`,
      ])()
    if (below(4) > 0) return `(${subquery()}) ${name}`
    return pick([
      `(values (3, 1, 2, 3), (3, ${pick(['1', '1', '2', '1 + 1'])}, 1, 3)) ${name} ${columns}`,
      `unnest(array[3], '{1,${pick([1, 1, 2])}}'::int[], array[2, 1], '{3}'::int[]) ${name} ${columns}`,
      `(select id, t, x, p from ${table}) ${name} ${columns}`,
    ])
  }

  function from(names: readonly string[], outer: readonly string[], depth: number): string {
    if (names.length === 1) return below(3) > 0 ? `${pick(TABLES)} ${names[0]}` : derived(names[0] ?? '', outer)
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
    const shown =
      column === undefined ? names.map((name) => `${name}.id, ${name}.x`).join(', ') : `${pick(names)}.${column}`
    return `select ${shown} from ${from(names, outer, depth)} where ${condition([...names, ...names, ...outer], depth)}`
  }
  if (isWrite) {
    const [source, on] = [from(['r1'], [], 0), condition(['r0', 'r1'], 1)]
    const [update, insert] = [
      'when matched then update set x = 9',
      `when not matched then insert (t) values (${pick(['1', 'r1.t', 'x'])})`,
    ]
    return pick([
      `update c r0 set x = 9 from ${source} where ${on}`,
      `merge into c r0 using ${source} on ${on} ${pick([update, insert, `${update} ${insert}`])}`,
      `insert into c (${pick(['t, x', 'x, t'])}) select ${pick(['*', 't::int, x'])} from (select t, x from ${source}) v`,
    ])
  }
  if (below(4) > 0) return query([], 1)
  // The CTE `c` hides the table of that name.
  const columns = random.pick(['id, t, x, p', 'id, x as t, t as x, p'])
  const rows = `select ${columns} from ${pick(['a', 'b', 'c'])} s where ${condition(['s'], 0)} order by id limit 2`
  return `with c as (${rows}) ${query([], 1)}`
}
