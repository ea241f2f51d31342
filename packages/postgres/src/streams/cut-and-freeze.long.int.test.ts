import { setTimeout as delay } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { A, B, startPool } from '../../test/played-pool.ts'
import { startPostgres } from '../testing/index.ts'

// A move of one tenant splits (cuts) its range and freezes its writes. The other tenants of the range must stay writable.

it('refuses no write of a neighbour if the owner hears of a cut and of a freeze at once', async () => {
  await using server = await startPostgres()
  await using pool = await startPool(server)
  pool.layOut([], [A, B])
  pool.sendAssignments()
  await pool.settled()
  const moved = pool.move(pool.layOut([42, 43], [A, B]).slice(1, 2), B).then(() => true)
  pool.sendAssignments()
  const refusals: string[] = []
  for (let id = 1; !(await Promise.race([moved, delay(10, false)])); id++)
    await pool.a.sql('insert into notes values (7, $1)', [id]).catch((error: unknown) => refusals.push(String(error)))
  expect(refusals).toEqual([])
  await expect(pool.a.sql('insert into notes values (42, 1)')).rejects.toThrow(/RANGE_FROZEN|NOT_LEADER/)
}, 400_000)
