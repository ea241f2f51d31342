import { waitFor } from '@meridian/testkit'
import { EVERY_KEY, parseShardId, token } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { rows, value } from '../../db/connection.ts'
import { findPostgres } from '../../db/local/programs.ts'
import { tablesFile } from '../../db/tables-file.ts'
import { install } from '../../setup/install/install.ts'
import { isDraining } from '../../testing/fenced-notes.ts'
import { startPostgres } from '../../testing/index.ts'
import type { PostgresServer } from '../../testing/index.ts'
import { freezeShard, openShard, renewLeases } from './fence.ts'

// Tests that no write commits after a freeze has returned. A move relies on that when it writes its barrier, the last
// position that the new owner replicates.

const FREEZES = Number(process.env['MERIDIAN_FENCE_FREEZES'] ?? 12)
const LEVELS = ['read committed', 'repeatable read', 'serializable']
const SHARD = { id: parseShardId('1.0'), range: EVERY_KEY, token: token(1, 1) }
const LOCK = 'pg_try_advisory_xact_lock_shared('

describe.each(findPostgres())('writers that race freezes on PostgreSQL $major', { timeout: 0 }, (programs) => {
  let server: PostgresServer
  beforeAll(async () => {
    server = await startPostgres({ programs })
  })
  afterAll(() => server[Symbol.asyncDispose]())

  /**
   * Two writers for each isolation level. After each freeze the agent commits `barrier`, and `thaw` before it opens again.
   * The WAL tells which rows committed between the two. Every second round has a compiled fence.
   */
  async function race(name: string, hasLock: boolean): Promise<{ before: string[]; after: string[] }> {
    const schema = 'create table notes (tenant int not null, level text); create table events (kind text)'
    const database = await server.createDatabase(name, schema)
    const agent = await database.connect()
    await install(agent, tablesFile.parse({ keyspace: 'k', column: 'tenant', tables: ['notes'] }), {
      keyType: 'bigint',
    })
    const dropLock = async (from: string): Promise<void> => {
      const sql = (await value<string>(agent, `select pg_get_functiondef('meridian.${from}'::regproc)`)) ?? ''
      expect(sql).toContain(LOCK)
      if (!hasLock) await agent.query(sql.replace(LOCK, 'int4ne('))
    }
    await dropLock('look_up')
    await agent.query(`select pg_create_logical_replication_slot('${name}', 'test_decoding')`)
    const stop = new AbortController()
    const [commits, refusals] = [new Map<number, number>(), new Map<number, number>()]
    const writers = [...LEVELS, ...LEVELS].map(async (level, writer) => {
      const session = await database.session()
      while (!stop.signal.aborted) {
        let outcomes = commits
        try {
          // The snapshot is older than the write, and the write older than the commit.
          await session.query(`begin isolation level ${level}; select pg_sleep(random() / 200)`)
          await session.query(`insert into notes values (${writer}, '${level}'); select pg_sleep(random() / 100)`)
          await session.query('commit')
        } catch (error) {
          expect(error).toMatchObject({ code: '40001' })
          await session.query('rollback')
          outcomes = refusals
        }
        outcomes.set(writer, (outcomes.get(writer) ?? 0) + 1)
      }
    })
    const everyWriter = async (outcomes: Map<number, number>): Promise<void> => {
      outcomes.clear()
      await Promise.race([
        ...writers,
        waitFor('each writer has tried', () => outcomes.size === writers.length, { everyMs: 2 }),
      ])
    }
    const [late, observer] = [await database.session(), await database.connect()]
    try {
      for (let round = 0; round < FREEZES; round++) {
        await agent.query(`insert into public.events values ('thaw')`)
        await openShard(agent, SHARD, () => 3_600_000)
        if (round % 2 === 1) {
          await renewLeases(agent, () => undefined, 0)
          await dropLock('admit_integer')
        }
        await everyWriter(commits)
        // This writer commits as late as the freeze lets it.
        await late.query(`begin; insert into notes values (99, '${LEVELS[round % LEVELS.length]}')`)
        let isFrozen = false
        const frozen = freezeShard(agent, SHARD.id, { graceMs: 60_000 }).then(async () => {
          await agent.query(`insert into public.events values ('barrier')`)
          isFrozen = true
        })
        await waitFor(
          'the freeze waits or has ended',
          async () => isFrozen || (hasLock && (await isDraining(observer))),
          {
            everyMs: 2,
          },
        )
        await late.query('commit')
        await frozen
        await everyWriter(refusals)
      }
    } finally {
      stop.abort()
      await Promise.all(writers)
    }
    const found: Record<'before' | 'after', string[]> = { before: [], after: [] }
    let side = found.after
    for (const { data } of await rows<{ data: string }>(
      agent,
      `select data from pg_logical_slot_get_changes('${name}', null, null)`,
    )) {
      const text = /'(.*)'/.exec(data)?.[1] ?? ''
      if (data.startsWith('table public.events')) side = text === 'barrier' ? found.after : found.before
      if (data.startsWith('table public.notes')) side.push(text)
    }
    expect(await value(agent, 'select count(*)::int from public.notes')).toBe(found.before.length + found.after.length)
    return found
  }

  it('commit no row after a barrier, in any isolation level', async () => {
    const { before, after } = await race('locked', true)
    expect(new Set(before)).toEqual(new Set(LEVELS))
    expect(after).toEqual([])
  })

  it('do so if the fence lacks its lock', async () => {
    expect((await race('control', false)).after.length).toBeGreaterThanOrEqual(FREEZES)
  })
})
