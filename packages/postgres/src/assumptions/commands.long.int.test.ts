import { silentLogger, systemClock as clock } from '@meridian/loop'
import { waitFor } from '@meridian/testkit'
import { nodeId } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { COMMANDS, REPLACE_KEY, SCHEMA, TABLES } from '../../test/commands-by-hand.ts'
import { rows, value } from '../db/connection.ts'
import { Connections } from '../db/connections.ts'
import { findPostgres } from '../db/local/programs.ts'
import { tablesFile } from '../db/tables-file.ts'
import { readInputs } from '../pulse/pulse.ts'
import { DROP_DDL_GUARD, ddlGuardStep } from '../setup/install/ddl-guard.ts'
import { installSteps } from '../setup/install/install.ts'
import { TRUSTS_ANY_INDEX } from '../stored/row-search.ts'
import { publish } from '../streams/steps/publications.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer } from '../testing/index.ts'
import { SequenceWatch } from './sequences.ts'
import { AssumptionWatch } from './watch.ts'

// Runs each DDL and maintenance command by hand, with and without the guard (Meridian's event triggers), and checks
// whether it is refused, repaired by the agent or reported, and whether the replicas must then be compared.

const { signal } = new AbortController()
const TRIGGERS = `select tgrelid::text, tgname, tgenabled, tgfoid::text from pg_trigger join pg_proc p on p.oid = tgfoid
  where pronamespace = 'meridian'::regnamespace and not exists (select from pg_class where oid = tgrelid and relname = 'events2' and not relispartition)
  order by 1, 2`
const WRITES = `update orders set cents = 6; delete from events where id = 1; update events set body = 'x'`

/** Sets up one database with a replication slot, and a publication with row filters. Each trial gets new tables. */
async function startTrials(server: PostgresServer) {
  const database = await server.createDatabase('shop')
  const [db, admin, owner] = [
    await database.connect(),
    await database.connect('postgres'),
    await database.session('meridian'),
  ]
  const hand = await database.session('postgres')
  await admin.query('set allow_in_place_tablespaces = on')
  await admin.query(`create tablespace other location ''`)
  await admin.query('create access method heap2 type table handler heap_tableam_handler')
  await admin.query(`select pg_create_logical_replication_slot('meridian_000000000000_000000000000', 'pgoutput')`)
  const session = { forSteps: new Connections(() => database.connect()) }
  const isInDoubt = async () => (await value(db, `select meridian.look_for_changes() ? 'doubt'`)) === true

  let trials = 0
  return async (sql: string, hasGuard: boolean) => {
    await admin.query(`alter database shop reset session_replication_role; ${DROP_DDL_GUARD} drop publication if exists meridian_all; drop schema if exists public, other cascade;
      create schema public authorization meridian; create schema other authorization meridian`)
    await owner.query(SCHEMA)
    // The first step makes the schema `meridian`, which stays.
    const steps = await installSteps(db, tablesFile.parse(TABLES), { keyType: 'bigint', adopt: true })
    await db.query(
      steps
        .slice(trials++ === 0 ? 0 : 1)
        .map((step) => step.sql)
        .join('\n'),
    )
    await admin.query(hasGuard ? ddlGuardStep('shop').sql : DROP_DDL_GUARD)
    await db.query(`delete from meridian.seen; delete from meridian.stamp; delete from meridian.filter;
      insert into meridian.filter values ('meridian_all', 'eu', '[{"start": "", "end": ""}]', '[]', 1)`)
    await publish(db, 'meridian_all', [{ start: '', end: '' }] as never)
    const repaired: object[] = []
    const log = { ...silentLogger, warn: (fields: object) => void repaired.push(fields) }
    const peers = new Map([[nodeId('eu'), { address: database.address(), state: undefined }]])
    const watches = [new AssumptionWatch({ session, clock, log }), new SequenceWatch({ session, peers, clock, log })]
    const poll = async () => {
      for (const watch of watches) await watch.poll(signal)
      return watches.flatMap(({ notes }) => notes)
    }
    expect([await poll(), await isInDoubt(), await isInDoubt(), await isInDoubt(), repaired]).toEqual([
      [],
      false,
      false,
      false,
      [],
    ])
    const triggers = await rows(db, TRIGGERS)
    const inputsOf = async ({ watch }) =>
      Object.values(await readInputs(db, watch.inputs))
        .map(([text]) => text)
        .join()
    const before = [await inputsOf(watches[0]), await inputsOf(watches[1])]

    const error = await hand.query(sql).then(
      () => undefined,
      (thrown: unknown) => thrown as Error & { code: string },
    )
    expect(error?.code ?? '', error?.message).not.toBe('42601')
    const after = [await inputsOf(watches[0]), await inputsOf(watches[1])]
    const isCompared = await isInDoubt()
    // The agent does not run a watch whose inputs are unchanged, so that watch must have nothing to find.
    for (const [at, watch] of watches.entries())
      if (after[at] === before[at]) expect(await watch.poll(signal), watch.watch.name).toBe('settled')
    const notes = await waitFor('no index is being built', async () => {
      const found = await poll()
      return !found.some((note) => note.includes('builds')) && found
    })
    const effects = [error && 'refused', repaired.length > 0 && 'repaired', notes.length > 0 && 'reported']
    const mayHaveSkipped =
      !error && REPLACE_KEY.includes(sql) && (await value(db, `select ${TRUSTS_ANY_INDEX}`)) === true
    if (mayHaveSkipped) expect(isCompared).toBe(true)
    const outcome = [...effects, isCompared && !mayHaveSkipped && 'compared'].filter(Boolean).join(' ') || 'harmless'
    if (notes.length === 0) {
      await owner.query(WRITES)
      const next = await value<string>(db, `select nextval('public.orders_id_seq')`)
      expect([Number(next) % 16, Number(next) > 33]).toEqual([1, true])
      const left = new Set((await rows(db, TRIGGERS)).map(({ tgrelid }) => tgrelid))
      expect(await rows(db, TRIGGERS)).toEqual(triggers.filter(({ tgrelid }) => left.has(tgrelid)))
      expect(await value(db, 'select count(*)::int from pg_publication_rel where prqual is not null')).toBeGreaterThan(
        1,
      )
      // Nothing changes after the repair, so one comparison of the rows can restore trust in the copy.
      await isInDoubt()
      expect(await isInDoubt()).toBe(false)
    }
    return { outcome, details: [error?.message, ...notes, JSON.stringify(repaired)].join('\n') }
  }
}

describe.each(findPostgres())('commands by hand on PostgreSQL $major', (programs) => {
  let server: PostgresServer
  let attempt: Awaited<ReturnType<typeof startTrials>>
  beforeAll(async () => {
    server = await startPostgres({ programs, settings: { autovacuum: 'off' } })
    attempt = await startTrials(server)
  })
  afterAll(() => server[Symbol.asyncDispose]())

  const cases = COMMANDS.flatMap(([guarded, unguarded, ...commands]) =>
    commands.flatMap((command) => {
      const [least, sql] = typeof command === 'string' ? [0, command] : command
      return programs.major < least ? [] : [[sql, guarded, unguarded] as const]
    }),
  )
  it.each(cases)('%s: %s with the guard, and %s without', async (sql, guarded, unguarded) => {
    const [one, other] = [await attempt(sql, true), await attempt(sql, false)]
    expect([one.outcome, other.outcome], `${one.details}\n${other.details}`).toEqual([guarded, unguarded])
  })
})
