import { createHash } from 'node:crypto'
import { readFile, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { EVERY_KEY, parseShardId, token } from '@meridian/topology'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { rows, value } from '../db/connection.ts'
import { findPostgres } from '../db/local/programs.ts'
import { quoteText } from '../db/quoting.ts'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { openShard } from '../stored/fence/fence.ts'
import { startPostgres } from '../testing/index.ts'
import { writeManifest } from './folder.ts'
import { advanceSequences, eraseTenant, exportTenant, readExport, restoreTenant, stageExport } from './index.ts'
import { asSoleWriter } from './sole-writer.ts'

const stack = new AsyncDisposableStack()
const onProgress = (): void => {}
const OPTIONS = { waitMs: 60_000, signal: new AbortController().signal, onProgress }
let server, root
beforeAll(async () => {
  server = stack.use(await startPostgres({ programs: findPostgres().at(-1), tls: true }))
  root = stack.use(await tempDir('tenant-data-')).path
})
afterAll(() => stack.disposeAsync())

it.each([
  ['text', `o'b\\é $1`, `O'B\\é $1`],
  ['uuid', '00000000-0000-4000-8000-000000000001', '00000000-0000-4000-8000-000000000002'],
] as const)('exports, restores and erases a tenant of type %s', async (keyType, tenant, other) => {
  const database = await server.createDatabase(
    `of_${keyType}`,
    `create table notes (tenant ${keyType} not null, id bigint generated always as identity (increment 16) primary key, s json, t interval);
     create table "Child/x" (note bigint primary key references notes on delete cascade);
     insert into notes (tenant, s, t) select unnest(array[${quoteText(tenant)}, ${quoteText(other)}])::${keyType}, '{ }', '-1 day 2 hours';
     insert into "Child/x" select id from notes`,
  )
  const db = await database.connect()
  const tables = ['notes', { name: 'Child/x', via: 'note' }]
  await install(db, tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables }), { keyType, adopt: true })
  const open = (id: string) =>
    openShard(db, { id: parseShardId(id), range: EVERY_KEY, token: token(1, 1) }, () => 3_600_000)
  await open('1.0')
  const folder = join(root, keyType)
  await expect(exportTenant(db, tenant, folder, onProgress)).rejects.toThrow('no complete copy')
  await db.query(`delete from meridian.copy; insert into meridian.copy values ('', '{"state": "leading"}')`)
  const manifest = await exportTenant(db, tenant, folder, onProgress)
  const all = () =>
    rows(db, 'select n::text, c::text from public.notes n left join public."Child/x" c on note = id order by id')
  const restore = async () => {
    const session = await database.connect()
    await stageExport(session, folder, await readExport(folder, onProgress), onProgress)
    return restoreTenant(session, manifest, OPTIONS)
  }
  const original = await all()
  await db.query(`update public.notes set s = '{}' where id = 1; delete from public."Child/x" where note = 1`)
  expect(await restore()).toEqual({ inserted: 1, updated: 1, deleted: 0 })
  expect(await all()).toEqual(original)

  await expect(readExport(join(folder, 'manifest.json'), onProgress)).rejects.toThrow('Name the folder')

  // A foreign key that is NOT VALID tolerates a row without a parent only while that row stays.
  await db.query(`create table public.periods (t interval primary key);
    alter table public.notes add constraint lax foreign key (t) references public.periods not valid`)
  await restore()
  await db.query('update public.notes set t = null where id = 1')
  await expect(restore()).rejects.toThrow('lax of public.notes would refer to the missing row')
  await db.query(`insert into public.periods values ('-1 day 2 hours')`)
  await restore()

  await db.query('alter sequence public.notes_id_seq restart')
  await advanceSequences(db, manifest)
  expect(await value(db, `select nextval('public.notes_id_seq')`)).toBe('33')

  // After a split or a merge, writers take other locks.
  const relabel = () => db.query(`update meridian.shard set opening = nextval('meridian.openings')`)
  await expect(asSoleWriter(await database.connect(), tenant, ['delete'], OPTIONS, relabel)).rejects.toThrow(
    'changed meanwhile',
  )

  await db.query('alter table public.notes add extra int')
  await expect(restore()).rejects.toThrow('Only the database has notes.extra integer')
  await db.query('alter table public.notes drop extra; analyze public.notes')

  const erasure = { tenant, erasedMs: Date.now() }
  const problems = await eraseTenant({ ...OPTIONS, databases: new Map([['us', db]]), owner: db, erasure })
  expect([problems.get('us'), await all()]).toEqual([[], original.slice(1)])
  await expect(restore()).rejects.toThrow('was erased')

  const [first, ...rest] = manifest.tables
  const foreign = (await readFile(join(folder, first.file), 'utf8')).replace(tenant, () => other)
  await writeFile(join(folder, first.file), foreign)
  await writeManifest(folder, {
    ...manifest,
    tables: [{ ...first, sha256: createHash('sha256').update(foreign).digest('hex') }, ...rest],
  })
  await expect(restore()).rejects.toThrow('rows of another tenant')

  await truncate(join(folder, 'manifest.json'), 2 ** 31)
  await expect(restore()).rejects.toThrow('larger than the limit of 16 MiB')
})
