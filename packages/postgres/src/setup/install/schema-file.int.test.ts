import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { findPostgres } from '../../db/local/programs.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { startPostgres, TEST_PASSWORD } from '../../testing/index.ts'
import { install } from './install.ts'

/** The version that writes schema.sql. Each version of pg_dump prints a schema a little differently. */
const MAJOR = 18
const programs = findPostgres().find(({ major }) => major === MAJOR)
const REGENERATE = 'node_modules/.bin/vitest run schema-file --update'

const HEADER = `-- The schema meridian, as \`meridian postgres install\` makes it for bigint tenants, with a global table and a child table.
-- It is for reading: pg_dump ${MAJOR} has written it, without owners and rights. The sources, with more comments, are in src/stored.
-- To write it again: ${REGENERATE}
`

const SHOP = `create table plans (id bigint primary key);
  create table orders (id bigint primary key, tenant bigint not null, plan bigint references plans on delete cascade);
  create table lines (id bigint primary key, order_id bigint not null references orders)`

it.skipIf(programs === undefined)(`schema.sql shows what an installation has on PostgreSQL ${MAJOR}`, async () => {
  await using server = await startPostgres({ programs })
  const database = await server.createDatabase('shop', SHOP)
  const tables = ['orders', { name: 'lines', via: 'order_id' }]
  const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables, global: ['plans'] })
  await install(await database.connect(), file, { keyType: 'bigint' })

  const { stdout } = await promisify(execFile)(
    join(server.programs.bin, 'pg_dump'),
    [
      '--schema-only',
      '--schema=meridian',
      '--no-owner',
      '--no-privileges',
      `postgres://postgres@127.0.0.1:${server.port}/shop`,
    ],
    { env: { PGPASSWORD: TEST_PASSWORD }, maxBuffer: 2 ** 24 },
  )
  const statements = stdout
    .slice(stdout.indexOf('CREATE SCHEMA'), stdout.indexOf('--\n-- PostgreSQL database dump complete'))
    .replaceAll(/\n+--\n-- Name: .*\n--\n/g, '\n')
    // Mask the OIDs, and a digest that depends on their order.
    .replace(/^ {2}if root = '.*?^ {2}end if;/ms, (part) => part.replaceAll(/-?\d{5,}/g, 'N'))
    .trimEnd()
  await expect(`${HEADER}\n${statements}\n`, `schema.sql is out of date. Run: ${REGENERATE}`).toMatchFileSnapshot(
    '../../../schema.sql',
  )
})
