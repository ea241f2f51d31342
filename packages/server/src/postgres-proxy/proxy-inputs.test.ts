import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { silentLogger } from '@meridian/loop'
import { parseAddress } from '@meridian/postgres'
import { tempDir } from '@meridian/testkit'
import { expect, it, vi } from 'vitest'
import { learnKeyspace } from './proxy-inputs.ts'

it('a proxy whose database is down waits, unless it has learnt the keyspace before', async () => {
  await using folder = await tempDir()
  // The folder of a Unix socket that nobody has opened.
  const address = parseAddress(`postgres://meridian@${encodeURIComponent(folder.path)}/store`)
  const failure = Promise.withResolvers<unknown>()
  const report = { failed: failure.resolve, worked: () => {} }
  const log = { ...silentLogger, warn: vi.fn() }
  const learnt = learnKeyspace(address, folder.path, report, new AbortController().signal, log)
  expect(await failure.promise).toMatchObject({ code: 'UNAVAILABLE' })
  expect(log.warn).toHaveBeenCalledExactlyOnceWith({ reason: expect.stringContaining('store') }, expect.any(String))
  await writeFile(join(folder.path, 'keyspace.json'), '{"keyspace":"shop","keyType":"uuid"}')
  expect(await learnt).toEqual({ name: 'shop', keyType: 'uuid', database: 'store' })
})
