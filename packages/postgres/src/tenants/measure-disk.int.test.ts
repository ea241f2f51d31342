import { statfs } from 'node:fs/promises'
import { expect, it } from 'vitest'
import { quoteText } from '../db/quoting.ts'
import { startPostgres } from '../testing/index.ts'
import { measureDisk } from './measure-disk.ts'

it('reports the free space, or why it cannot', async () => {
  await using server = await startPostgres()
  const db = await (await server.createDatabase('shop', '')).connect()
  await db.query('set role pg_database_owner')
  expect(await measureDisk(db)).toEqual({ reason: expect.stringContaining('pg_read_all_settings') })
  // A server that root has started knows its folder only as an open file. So the test names it.
  const measureIn = async (folder: string) => {
    await db.query(
      `create or replace temp view pg_settings (name, setting) as values ('data_directory', ${quoteText(folder)})`,
    )
    return measureDisk(db)
  }
  const { blocks, bsize } = await statfs(server.dataFolder)
  const { freeBytes } = await measureIn(server.dataFolder)
  expect(freeBytes).toBeGreaterThan(2 ** 20)
  expect(freeBytes).toBeLessThan(blocks * bsize)
  expect(await measureIn(`${server.dataFolder}/elsewhere`)).toEqual({ reason: expect.stringContaining('does not see') })
})
