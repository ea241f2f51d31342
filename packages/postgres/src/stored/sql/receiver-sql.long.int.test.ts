import { expect, it } from 'vitest'
import { value } from '../../db/connection.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { install } from '../../setup/install/install.ts'
import { startPostgres } from '../../testing/index.ts'

const [STEADY, TEMPORARY] = ['meridian_000000000001_000000000000', 'meridian_000000000002_000000000000']
const HANDOVER = { stream: TEMPORARY, n: 10 }
const position = { term: 'term', generation: 1 }

it('gives the steady stream a first copy only if that has stopped at the handover', async () => {
  await using server = await startPostgres()
  const database = await server.createDatabase('shop', 'create table notes (tenant bigint primary key)')
  const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] })
  await install(await database.connect(), file, { keyType: 'bigint' })
  const db = await database.connect('postgres')

  /** @param n the last mark of the temporary stream. All is rolled back, so no worker starts */
  const stateAfter = async (n: number, isRunning: boolean): Promise<string | undefined> => {
    await db.query('begin')
    for (const name of [STEADY, TEMPORARY]) {
      await db.query(`create subscription ${name} connection 'dbname=shop' publication none with (connect = false);
        insert into meridian.stream
          values ('${name}', jsonb_build_object('name', '${name}', 'tables', 't', 'timeline', meridian.timeline()))`)
      await db.query(
        `insert into meridian.mark (shard, term, generation, epoch, n, wall_ms, tables, columns, handover)
         values ('', split_part($1, '_', 2), 0, 0, $2, 0, 't', '', $3)`,
        [name, name === STEADY ? HANDOVER.n : n, HANDOVER],
      )
    }
    if (isRunning) await db.query(`alter subscription ${TEMPORARY} enable`)
    await db.query(`select meridian.put_copy('', '', $1, meridian.next_version())`, [
      { state: 'copying', stream: TEMPORARY, position },
    ])
    await db.query(
      `select meridian.apply_news(document, mark, $2) from meridian.stream, meridian.mark
       where name = $1 and term = split_part(name, '_', 2)`,
      [STEADY, { kind: 'handover', items: [{ start: '', end: '', to: [], copy: { position } }] }],
    )
    const state = await value<string>(db, `select document ->> 'state' from meridian.copy where start_key = ''`)
    await db.query('rollback')
    return state
  }

  expect(await stateAfter(10, false)).toBe('following')
  // A stream does not stop at its first mark.
  expect(await stateAfter(10, true)).toBe('copying')
  expect(await stateAfter(11, true)).toBe('copying')
  expect(await stateAfter(11, false)).toBe('copying')
})
