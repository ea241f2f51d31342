// Runs the same checks through the proxy with any PostgreSQL driver: each documented way to name a tenant, and moves of that
// tenant between and during transactions. A driver in another language runs as a child process.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import { expect } from 'vitest'
import type { TwoRegions } from '../two-regions.ts'

/** One connection of a driver, from its own pool if it has one. */
export interface Shell extends AsyncDisposable {
  /**
   * @param order SQL, or `begin`, `commit`, `rollback`, or `lend`: give the connection back to the pool, and take it again
   * @returns the first value, the SQLSTATE of an error, or ''
   */
  run(order: string, ...values: string[]): Promise<unknown>
}

/** Connects a driver with TLS, and checks the certificate. */
export type Driver = (port: number, database: string, options: string, certificateFile: string) => Promise<Shell>

const start = (command: string, args: readonly string[], more: object) =>
  spawn(command, args, { env: { PATH: process.env['PATH'], PGPASSWORD: TEST_PASSWORD, ...more } })

/** A program that takes the arguments of `Driver`. It reads an order from each line, with a tab before a value, and prints a line. */
export const programDriver =
  (command: string, args: readonly string[] = [], env: object = {}): Driver =>
  async (...address) => {
    const child = start(command, [...args, ...address.map(String)], env)
    const exited = once(child, 'close')
    let errors = ''
    child.stderr.on('data', (chunk) => (errors += String(chunk)))
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
    return {
      async run(...order) {
        child.stdin.write(`${order.join('\t')}\n`)
        return (await lines.next()).value ?? errors
      },
      async [Symbol.asyncDispose]() {
        child.stdin.end()
        await exited
      },
    }
  }

const SET_TENANT = `select set_config('meridian.key', $1, false)`
const PLACE = `select here() || $1 || current_setting('meridian.key')`
const WRITE = `insert into notes (tenant, body) values (current_setting('meridian.key')::bigint, $1) returning here()`

/** Runs every recipe of docs/postgres/proxy.md. Tenant 1 must be in `east`. */
export async function expectRecipes(regions: TwoRegions, driver: Driver): Promise<void> {
  const errors: string[] = []
  const observer = { onHeld: () => {}, onMove: () => {}, onError: (code: string) => void errors.push(code) }
  await using running = await regions.startProxy({ observer })
  const connect = (database: string, options = '') => driver(running.port, database, options, regions.certificate.file)

  for (const [database, options] of [['shop/100'], ['store/100'], ['shop', '-cmeridian.key=100']] as const) {
    await using db = await connect(database, options)
    expect(await db.run(PLACE, ' '), database).toBe('west 100')
    for (const reset of ['reset meridian.key', 'reset all', 'discard all']) {
      expect([await db.run(`set meridian.key = '1'`), await db.run(PLACE, ' ')]).toEqual(['', 'east 1'])
      // The text differs each time, because not every driver notices that DISCARD ALL drops its statements.
      expect([await db.run(reset), await db.run(`${PLACE} as "${reset}"`, ' ')], reset).toEqual(['', 'west 100'])
    }
  }

  await using db = await connect('shop')
  // Often enough for each driver to prepare by name.
  for (let round = 0; round < 4; round++) {
    for (const [tenant, region] of [
      ['100', 'west'],
      ['2', regions.owner],
      ['1', regions.owner],
    ] as const) {
      const found = [
        await db.run('lend'),
        await db.run(SET_TENANT, tenant),
        await db.run(PLACE, ' '),
        await db.run(WRITE, 'pool'),
      ]
      expect(found).toEqual(['', tenant, `${region} ${tenant}`, region])
    }
    await regions.moveTo()
  }

  for (const ending of ['read', 'new statement', 'commit', 'rollback']) {
    expect([await db.run('begin'), await db.run(PLACE, ' ')]).toEqual(['', `${regions.owner} 1`])
    await regions.moveTo()
    if (ending === 'read') expect(await db.run(PLACE, ' ')).toBe('40001')
    if (ending === 'new statement') expect(await db.run(`${PLACE} as other`, ' ')).toBe('40001')
    expect(await db.run(ending === 'commit' ? 'commit' : 'rollback'), ending).toBe(ending === 'commit' ? '40001' : '')
    const again = [await db.run('begin'), await db.run(WRITE, 'again'), await db.run('commit')]
    expect(again, ending).toEqual(['', regions.owner, ''])
  }
  expect(await db.run(`${PLACE} as other`, ' ')).toBe(`${regions.owner} 1`)
  expect(errors, 'sessions that the proxy ended').toEqual([])
}

/** The lines that a program prints. At the line "move" the tenant moves, and the program gets a line. */
export async function linesOf(
  regions: TwoRegions,
  command: string,
  args: string[],
  more: object = {},
  input?: string,
): Promise<string[]> {
  const child = start(command, args, more)
  const exited = once(child, 'close')
  let errors = ''
  child.stderr.on('data', (chunk) => (errors += String(chunk)))
  if (input !== undefined) child.stdin.end(input)
  const lines: string[] = []
  for await (const line of createInterface(child.stdout)) {
    if (line === 'move') await regions.moveTo().then(() => child.stdin.write('\n'))
    else lines.push(line)
  }
  expect((await exited)[0], errors).toBe(0)
  return lines
}

/** Each script keeps a setting and a prepared statement over two moves, writes two rows, and changes its tenant. */
export const story = (name: string): string[] => ['east', `west|${name}`, '2', 'east', 'west']

/** Returns a libpq connection string that requires TLS and channel binding. */
export const secureAddress = (regions: TwoRegions, port: number): string =>
  `host=127.0.0.1 port=${port} user=app dbname=shop/1 sslmode=verify-full sslrootcert=${regions.certificate.file} channel_binding=require`
