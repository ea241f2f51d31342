import { createHash, createHmac, randomBytes, randomUUID } from 'node:crypto'
import { waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { seal as sealText, unsealed } from '../db/password-logs.ts'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { MIXED } from '../stored/mixed/protocol.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer, TestDatabase } from '../testing/index.ts'
import { rotateKey } from './key-rotation.ts'
import { createSecret } from './requests.ts'

// Tests how the requests of mixed transactions are protected, and what a home does with a request that no origin would make.

const SCHEMA = `create table teams (id int, region text, primary key (id, region)); insert into teams values (1, 'eu');
  create table tokens (id int primary key, team int, region text, foreign key (team, region) references teams);
  create table mails (id int primary key, tenant bigint); alter table mails replica identity full;
  create table jobs (id int)`

let server: PostgresServer, database: TestDatabase, agent: Database, app: Database
beforeAll(async () => {
  server = await startPostgres({ settings: { log_statement: 'all' } })
  database = await server.createDatabase('shop', SCHEMA)
  ;[agent, app] = [await database.connect(), await database.session('app')]
  const tables = { tables: ['mails'], global: ['teams', 'tokens'], local: ['jobs'] }
  await install(agent, tablesFile.parse({ keyspace: 'shop', column: 'tenant', ...tables }), {
    keyType: 'bigint',
    adopt: true,
  })
  await createSecret(agent)
})
afterAll(() => server[Symbol.asyncDispose]())

const hmac = (key: Buffer, ...parts: (Buffer | string)[]): Buffer =>
  parts.reduce((mac, part) => mac.update(part), createHmac('sha256', key)).digest()
const hmacInSql = (key: Buffer, message: Buffer): Promise<string | undefined> =>
  value(agent, `select encode(meridian.hmac($1, $2), 'hex')`, [key, message])
const bytes = (byte: number, length: number): Buffer => Buffer.alloc(length, byte)
const idOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 32)
const readKeys = async (): Promise<string[]> =>
  (await value<string>(agent, `select encode(secret, 'hex') from meridian.mixed_secret`))?.match(/.{64}/g) ?? []

const seal = async (db: Database, text: string, id = idOf(text)): Promise<string | undefined> =>
  value(db, `select encode(meridian.seal_request($1, $2), 'hex')`, [id, Buffer.from(text)])

/** Submits the request as a proxy does. Returns the stored document, or the error. */
const submit = (id: string, request: string | undefined): Promise<unknown> =>
  app.query(MIXED.submitSql, [id, request, '']).then(
    () => value(agent, 'delete from meridian.mixed_request where id = $1 returning document', [id]),
    (error: Error) => error.message,
  )
const NOT_SIGNED = 'meridian: this database has not signed the request'

it.each([
  [1, bytes(0x0b, 20), 'Hi There', 'b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7'],
  [
    2,
    Buffer.from('Jefe'),
    'what do ya want for nothing?',
    '5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843',
  ],
  [3, bytes(0xaa, 20), bytes(0xdd, 50), '773ea91e36800e46854db8ebd09181a72959098b3ef8c122d9635514ced565fe'],
  [
    4,
    Buffer.from(Array.from({ length: 25 }, (_, at) => at + 1)),
    bytes(0xcd, 50),
    '82558a389a443c0ea4cc819899f2083a85f0faa3e578f8077a2e3ff46729665b',
  ],
  [5, bytes(0x0c, 20), 'Test With Truncation', 'a3b6167473100ee06e0c796c2955552b'],
  [
    6,
    bytes(0xaa, 131),
    'Test Using Larger Than Block-Size Key - Hash Key First',
    '60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54',
  ],
  [
    7,
    bytes(0xaa, 131),
    'This is a test using a larger than block-size key and a larger than block-size data. The key needs to be hashed before being used by the HMAC algorithm.',
    '9b09ffa71b942fcb27635fbcd5b0e944bfdc63644f0713938a7f51535c3a35e2',
  ],
])('computes HMAC-SHA-256 as in test case %i of RFC 4231', async (_, key, message, expected) => {
  expect((await hmacInSql(key, Buffer.from(message)))?.slice(0, expected.length)).toBe(expected)
})

it('computes the same HMAC as Node for keys and messages around the size of a block', async () => {
  const lengths = [0, 1, 32, 55, 56, 63, 64, 65, 200]
  const patterned = (length: number): Buffer => Buffer.from(Array.from({ length }, (_, at) => (at * 37 + length) % 256))
  for (const key of lengths.map(patterned))
    for (const message of lengths.map(patterned))
      expect(await hmacInSql(key, message)).toBe(hmac(key, message).toString('hex'))
})

it.each([0, 22, 23, 5000])(
  'encrypts and signs a request with two different keys, with %i more characters',
  async (length) => {
    const text = JSON.stringify({ a: 'é'.padEnd(length + 1, 'x') })
    const [key, id] = [Buffer.from((await readKeys())[0] ?? '', 'hex'), Buffer.from(idOf(text), 'hex')]
    const block = (n: number): Buffer =>
      hmac(hmac(key, 'cipher'), id, Buffer.from(n.toString(16).padStart(8, '0'), 'hex'))
    const encrypted = Buffer.from(Buffer.from(text).map((byte, at) => byte ^ block(at >> 5).readUInt8(at % 32)))
    const request = Buffer.concat([hmac(hmac(key, 'signature'), id, encrypted), encrypted]).toString('hex')
    expect(await seal(agent, text)).toBe(request)
    expect(await submit(idOf(text), request)).toEqual(JSON.parse(text))
  },
)

it('refuses a changed request, and another text under the id of a transaction even with the right key', async () => {
  const [text, id] = ['{"a": 1}', idOf('{"a": 1}')]
  const request = (await seal(agent, text)) ?? ''
  const flipped = (at: number): string =>
    request.slice(0, at) + (request[at] === '0' ? '1' : '0') + request.slice(at + 1)
  for (const changed of [flipped(0), flipped(70), request.slice(0, -2), '', await seal(agent, '{"a": 2}', id)])
    expect(await submit(id, changed)).toBe(NOT_SIGNED)
  expect(await submit(randomUUID(), request)).toBe(NOT_SIGNED)
})

it('stores no refusal that the agent would take for a prepared transaction', async () => {
  const [id, request] = [idOf('{}'), await seal(agent, '{}')]
  await app.query(MIXED.submitSql, [id, request, '{"code": "0A000", "gid": "x"}'])
  const stored = await value(agent, 'delete from meridian.mixed_request where id = $1 returning refusal', [id])
  expect(stored).toEqual({ code: '0A000' })
})

it('accepts the key before the present one, and earlier ones only while a transaction can see them', async () => {
  const [text, id] = ['{}', idOf('{}')]
  const long = await database.connect()
  await long.query('begin isolation level repeatable read; select')
  for (let n = 0; n < 3; n++) await createSecret(agent)
  const old = await seal(long, text)
  expect(await submit(id, old)).toEqual({})
  await long.end()

  // Autovacuum may hold a snapshot for a moment.
  const inFlight = await waitFor('two keys are left', async () => {
    const request = await seal(agent, text)
    await createSecret(agent)
    return (await readKeys()).length === 2 && request
  })
  expect([await submit(id, inFlight || ''), await submit(id, old)]).toEqual([{}, NOT_SIGNED])
})

it('replaces the key at once and every hour, and soon again after a failure', async () => {
  const [keys, waits, ended] = [new Set([(await readKeys())[0]]), [] as number[], new Error('enough')]
  const use = (work: typeof createSecret) => (waits.length === 1 ? Promise.reject(new Error('down')) : work(agent))
  const sleep = async (ms: number): Promise<void> => {
    keys.add((await readKeys())[0])
    if (waits.push(ms) === 3) throw ended
  }
  const parts = { session: { connections: { use } }, clock: { sleep }, log: { warn: () => {} } }
  await expect(rotateKey(parts as never, new AbortController().signal)).rejects.toBe(ended)
  expect([waits, keys.size]).toEqual([[3_600_000, 5_000, 3_600_000], 3])
})

it('keeps its own keys and a sealed one out of the log of all statements', async () => {
  const [secret, last] = [randomUUID(), randomBytes(8).toString('hex')]
  await createSecret(agent)
  expect(await value(agent, `select ${unsealed('$1')}::uuid`, [await sealText(agent, secret)])).toBe(secret)
  await agent.query('select $1::text', [last])
  await waitFor('the log has the last parameter', () => server.logs().includes(last))
  expect(server.logs()).toContain('insert into meridian.mixed_secret')
  for (const key of [...(await readKeys()), secret, secret.replaceAll('-', '')])
    expect(server.logs()).not.toContain(key)
})

/** Applies a request as the home, and rolls it back. Returns the SQLSTATE. */
async function apply(table: string, row: object, more: object = {}, schema = 'public'): Promise<string> {
  const document = { changes: [{ schema, table, old: null, new: row }], ...more }
  await agent.query('begin; set local meridian.will_prepare = on')
  const code = await agent.query('select meridian.prepare_mixed(gen_random_uuid(), $1)', [document]).then(
    () => 'ok',
    (error: { code: string }) => error.code,
  )
  await agent.query('rollback')
  return code
}

it('is refused by a home whose agents have not created a secret', async () => {
  await agent.query('begin; set local meridian.will_prepare = on; delete from meridian.mixed_secret')
  onTestFinished(async () => void (await agent.query('rollback')))
  await expect(
    agent.query('select meridian.prepare_mixed(gen_random_uuid(), $1)', [{ changes: [] }]),
  ).rejects.toMatchObject({
    code: '0A000',
    detail: 'Reason: home-cannot-commit-mixed.',
    hint: expect.stringContaining('Upgrade all agents.'),
  })
})

it('changes only global rows at the home', async () => {
  expect(await apply('mails', { id: '1', tenant: null })).toBe('ok')
  expect(await apply('mails', { id: '1', tenant: '5' })).toBe('42501')
  expect(await apply('jobs', { id: '1' })).toBe('42501')
  expect(await apply('tenant_setting', { name: 'role' }, {}, 'meridian')).toBe('42501')
})

it.each([
  ['1', 'ok'],
  ['2', '40001'],
])('looks for the parent %s by its own query', async (team, expected) => {
  const token = { id: '1', team, region: 'eu' }
  const referenced = [{ table: 'public.teams', key: { id: team, region: 'eu' } }]
  expect(await apply('tokens', token, { referenced })).toBe(expected)
})
