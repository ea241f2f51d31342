import { readFileSync } from 'node:fs'
import { install, tablesFile, value } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { startPostgres } from '@meridian/postgres/testing'

// Measures what `meridian.coverage()` costs a polling session after one range has changed: `node bench/coverage-cost.ts`.
// The database owns every second range, and has copies of the others. The figures are the CPU time of the backend, on Linux.

const SIZES = [1_000, 32_768]
const CHANGES = 100

const keyOf = (n: string, ranges: number): string =>
  `case when ${n} in (0, ${ranges}) then '' else convert_to(lpad((${n})::text, 19, '0'), 'UTF8') end`
const copyOf = (n: string, state: string): string => `jsonb_build_object('state', ${state}, 'shard', ${n} || '.0',
  'stream', 'stream', 'position', jsonb_build_object('term', md5(${n}::text), 'generation', 1))`

const fillSql = (ranges: number): string => `
  insert into meridian.shard (id, start_key, end_key, state, lease)
    select n, ${keyOf('n', ranges)}, ${keyOf('n + 1', ranges)}, 'open', 1 from generate_series(0, ${ranges - 1}, 2) n;
  insert into meridian.copy select ${keyOf('n', ranges)}, ${copyOf('n', `case n % 2 when 0 then 'leading' else 'following' end`)}, 'stream', 1
    from generate_series(0, ${ranges - 1}) n;
  analyze meridian.shard, meridian.copy`

/** An even change opens a gap in a shard or a copy, and the next one closes it. */
function changeSql(ranges: number, change: number): string {
  const n = 2 * (((change >> 2) * 7919) % (ranges / 2))
  const isClosing = change % 2 === 1
  return change % 4 < 2
    ? `update meridian.fence set version = version + 1; update meridian.shard set state = '${isClosing ? 'open' : 'frozen'}' where id = '${n}'`
    : `select meridian.put_copy(${keyOf(`${n + 1}`, ranges)}, ${keyOf(`${n + 2}`, ranges)},
        ${copyOf(`${n + 1}`, isClosing ? `'following'` : `'sealed'`)}, meridian.next_version())`
}

async function coverageMs(db: Database, pid: number | undefined): Promise<number> {
  const spentMs = (): number => Number(readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[0]) / 1e6
  const before = spentMs()
  await db.query('select meridian.coverage()')
  // The kernel adds the time of a running process late. After another round trip, it has added that of the call.
  await db.query('')
  return spentMs() - before
}

await using server = await startPostgres({ settings: { autovacuum: 'off' } })
for (const ranges of SIZES) {
  const database = await server.createDatabase(`shop_${ranges}`, 'create table notes (tenant bigint not null)')
  const [agent, poller] = [await database.connect(), await database.connect()]
  await install(agent, tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] }), {
    keyType: 'bigint',
  })
  await agent.query(fillSql(ranges))
  // `watch_copy`, which proxies poll, has this setting too.
  await poller.query('set jit = off')
  const pid = await value<number>(poller, 'select pg_backend_pid()')
  const first = await coverageMs(poller, pid)
  let [changed, unchanged] = [0, 0]
  for (let change = 0; change < CHANGES; change += 1) {
    await agent.query(changeSql(ranges, change))
    changed += (await coverageMs(poller, pid)) / CHANGES
    unchanged += (await coverageMs(poller, pid)) / CHANGES
  }
  process.stdout.write(
    `${ranges} ranges: first call ${first.toFixed(0)} ms, after a change ${changed.toFixed(2)} ms, unchanged ${unchanged.toFixed(2)} ms\n`,
  )
}
