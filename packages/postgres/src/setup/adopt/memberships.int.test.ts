import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { transaction, value, withDatabase } from '../../db/connection.ts'
import { findPostgres } from '../../db/local/programs.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { startPostgres, TEST_PASSWORD } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'
import { check } from '../check/check.ts'
import { addLoginFindings } from '../check/login-findings.ts'
import { uninstall } from '../install/uninstall.ts'
import { findLeftovers, readTraces } from '../leave/leftovers.ts'
import { adoptDatabases } from './adopt.ts'
import type { Adoption } from './members.ts'
import { planAdoption } from './plan.ts'
import { createRoles, readRoles } from './roles.ts'

// Tests that the plan finds what would stop an adoption halfway, and that its advice works. The server imitates the roles of Amazon
// RDS, and its pg_hba.conf imitates that a member of rds_iam has no password login.

const LOGIN = `login password '${TEST_PASSWORD}'`
const SCHEMA = `create schema "Sales"; create type "Sales".state as enum ('new'); create domain price as int; create sequence numbers;
  create table orders (t int, id bigserial, n bigint default nextval('numbers'), state "Sales".state, primary key (t, id)) partition by hash (t);
  create table all_orders partition of orders for values with (modulus 1, remainder 0); create view recent as table orders;
  create function one(price) returns int return 1; insert into orders values (1)`

describe.skipIf(findPostgres()[0].major < 16)('the plan on a managed service', () => {
  let server: PostgresServer
  const run = (user: string, database: string, ...statements: readonly string[]): Promise<void> =>
    withDatabase({ ...server.database(database).address(), user }, async (db) => {
      for (const statement of statements) await db.query(statement)
    })
  beforeAll(async () => {
    const hba = 'host all +rds_iam 127.0.0.1/32 reject\nhost all all 127.0.0.1/32 scram-sha-256'
    server = await startPostgres({ files: { 'pg_hba.conf': hba } })
    await run(
      'postgres',
      'postgres',
      `create role rds_superuser; create role rds_replication; create role rds_iam;
       create role master createdb createrole ${LOGIN}; grant rds_superuser to master with admin option;
       grant pg_create_subscription, pg_signal_backend, pg_monitor, rds_replication to rds_superuser with admin option;
       grant set on parameter session_replication_role to rds_superuser`,
    )
  })
  afterAll(() => server[Symbol.asyncDispose]())

  async function adoptionOf(name: string, owner: string, admin = 'master'): Promise<Adoption> {
    await run('postgres', 'postgres', `create database ${name} owner ${admin}`)
    await run(
      'postgres',
      name,
      `grant execute on function pg_replication_origin_progress to rds_superuser; grant create on database ${name} to ${owner};
       grant create on schema public to ${owner}; set role ${owner}; set search_path = public; ${SCHEMA}`,
    )
    return {
      tables: tablesFile.parse({ keyspace: 'shop', column: 't', tables: ['orders'] }),
      addresses: [{ ...server.database(name).address(), user: `${name}_agent` }],
      admin: { user: admin },
      triesStreams: false,
      signal: new AbortController().signal,
    }
  }
  async function adopt(adoption: Adoption): Promise<void> {
    const plan = await planAdoption(adoption)
    expect(plan.obstacles).toEqual([])
    expect(JSON.stringify(plan.databases)).toContain('a member of rds_superuser')
    expect(await adoptDatabases(adoption, plan, () => {})).toEqual({ obstacles: [], restarts: [] })
  }

  it('refuses tables of the administrator, and prints the change of ownership', async () => {
    const adoption = await adoptionOf('owned', 'master')
    const { obstacles } = await planAdoption(adoption)
    expect(obstacles).toMatchObject([{ subject: 'role master', fixNeeds: ['review'] }])
    expect(await value(await server.database('owned').connect(), `select to_regrole('owned_agent')`)).toBeUndefined()
    await run('master', 'owned', ...obstacles.flatMap(({ fix }) => fix))
    await adopt(adoption)
    await run('master', 'owned', 'insert into public.recent values (2)')
  })

  it("lists the leftovers for an administrator that loses its privileges with the agent's role", async () => {
    await run('master', 'postgres', 'create role leaver')
    const adoption = await adoptionOf('leaving', 'leaver')
    await run('postgres', 'leaving', 'alter schema public owner to leaver; revoke all on schema public from public')
    await adopt(adoption)
    await withDatabase({ ...server.database('leaving').address(), user: 'master' }, async (db) => {
      await db.query('alter table public.all_orders replica identity full')
      const traces = await readTraces(db)
      await uninstall(db)
      expect(await value(db, `select has_schema_privilege('public', 'usage')`)).toBe(false)
      const kindsOf = async (isOwner: boolean) =>
        (await findLeftovers(db, { ...traces, original: { ...traces.original, isCopy: true }, isOwner })).map(
          ({ kind }) => kind,
        )
      expect(await kindsOf(false)).toEqual(expect.arrayContaining(['sequence', 'replica-identity', 'database']))
      // Nobody is advised to drop the database that has the current rows.
      expect(await kindsOf(true)).not.toContain('database')
    })
  })

  it('refuses roles that the administrator may not grant', async () => {
    await run('postgres', 'postgres', `create role deputy createrole ${LOGIN} in role rds_superuser, app`)
    const adoption = await adoptionOf('withheld', 'app', 'deputy')
    const { obstacles } = await planAdoption(adoption)
    expect(obstacles).toMatchObject([{ subject: 'role app' }, { subject: 'role rds_superuser' }])
    await run('postgres', 'withheld', ...obstacles.flatMap(({ fix }) => fix))
    await adopt(adoption)
  })

  it('never makes the agent a member of an owner that logs in by IAM', async () => {
    await run('postgres', 'postgres', 'create role staff in role rds_iam; create role web login in role staff')
    const adoption = await adoptionOf('iam', 'web')
    const checked = await check([await server.database('iam').connect()], adoption.tables)
    expect(JSON.stringify(checked)).toContain('web is in rds_iam')
    expect(checked.databases.flatMap(({ findings }) => findings.flatMap(({ fix }) => fix)).join()).not.toContain(
      'grant "web"',
    )
    const { obstacles } = await planAdoption(adoption)
    expect(obstacles).toMatchObject([{ subject: 'role web', message: expect.stringContaining('rds_iam') }])
    // The superuser stands in for the service, whose administrator may grant any ordinary role.
    await run('postgres', 'iam', ...obstacles.flatMap(({ fix }) => fix), 'grant web_owner to master with admin option')
    await adopt(adoption)
    await run('postgres', 'iam', 'set role web; insert into public.recent values (2)')
    for (const user of ['master', 'iam_agent']) await run(user, 'iam', 'select')
  })

  it.each(['new', 'existing'])(
    'tries the rights of the service with the replication right, for a role that is %s',
    async (age) => {
      const adoption = await adoptionOf(`tied_${age}`, 'leaver')
      const grants = (from: string, to: string, inherits: boolean) =>
        run(
          'postgres',
          'postgres',
          `revoke set on parameter session_replication_role from ${from}; grant set on parameter session_replication_role to ${to};
         grant rds_replication to rds_superuser with inherit ${inherits}`,
        )
      await grants('rds_superuser', 'rds_replication', false)
      onTestFinished(() => grants('rds_replication', 'rds_superuser', true))
      await run(
        'postgres',
        `tied_${age}`,
        'grant execute on function pg_replication_origin_progress to rds_replication',
      )
      if (age === 'existing')
        await run(
          'master',
          'postgres',
          `set createrole_self_grant = 'set, inherit'`,
          `create role tied_existing_agent ${LOGIN}`,
        )
      const plan = await planAdoption(adoption)
      expect(plan.obstacles).toEqual([])
      expect(JSON.stringify(plan.databases)).not.toContain('a member of rds_superuser')
      expect(await adoptDatabases(adoption, plan, () => {})).toEqual({ obstacles: [], restarts: [] })
    },
  )

  it('advises no --password for the copy of a login that is an administrator, as those of the console of Cloud SQL are', async () => {
    await run('master', 'postgres', `create role console createrole ${LOGIN}`)
    await run('postgres', 'postgres', 'create database console_shop')
    await run('postgres', 'console_shop', 'grant usage on schema public to console')
    await using other = await startPostgres()
    const copy = await (await other.createDatabase('console_shop')).connect('postgres')
    const home = await server.database('console_shop').connect('master')
    const roles = (await readRoles(home)).filter(({ name }) => name === 'console')
    await transaction(copy, () =>
      createRoles(copy, roles, other.programs.major, { user: 'agent', database: 'console_shop' }),
    )
    for (const attribute of ['nocreaterole', 'createrole']) {
      await copy.query(`alter role console ${attribute}`)
      const databases = [home, copy].map((db) => ({ db, findings: [] }))
      await addLoginFindings(databases)
      expect(
        databases.map(({ findings }) => findings.filter(({ subject }) => subject === 'role console')),
      ).toMatchObject([[], [{ message: expect.stringMatching(/^(?!.*--password).*is an administrator.*users file/) }]])
    }
  })

  it('refuses a pg_dump that is older than the source', async () => {
    const first = await adoptionOf('dumped', 'master')
    const adoption = { ...first, addresses: first.addresses.flatMap((each) => [each, { ...each, database: 'second' }]) }
    await using old = await tempDir('old-clients-')
    for (const name of ['pg_dump', 'pg_restore', 'psql'])
      await writeFile(join(old.path, name), `#!/bin/sh\necho '${name} (PostgreSQL) 15.4'\n`, { mode: 0o755 })
    onTestFinished(() => void vi.unstubAllEnvs())
    vi.stubEnv('PATH', old.path).stubEnv('MERIDIAN_POSTGRES', old.path)
    await expect(planAdoption(adoption)).rejects.toThrow(/needs pg_dump.*has version 15.*set MERIDIAN_POSTGRES/)
    vi.stubEnv('MERIDIAN_POSTGRES', server.programs.bin)
    expect(JSON.stringify(await planAdoption(adoption))).toMatch(/copy the schema.*would own the copied tables/)
  })
})
