import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import { join } from 'node:path'
import { HOME } from '@meridian/cli'
import { AuditServiceDefinition, BackupServiceDefinition, EventServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { StampedStore } from '@meridian/store'
import type { MemoryStore } from '@meridian/store/memory'
import { waitFor } from '@meridian/testkit'
import { NO_VERSION, subjectCodec, subjectKey } from '@meridian/topology'
import { Webhook } from 'standardwebhooks'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { RECEIVERS, startMemoryRegion } from '../../support/memory-region.ts'
import type { MemoryRegion } from '../../support/memory-region.ts'
import { run } from '../../support/run-command.ts'
import { startReceiver } from '../../support/webhook-receiver.ts'

let region: MemoryRegion
let global: StampedStore
const stores: MemoryStore[] = []
const PATIENT = { timeoutMs: 60_000 }

beforeAll(async () => {
  region = await startMemoryRegion((store) => (stores.push(store), store))
  const stamp = () => ({ wallMs: Date.now(), counter: 0, origin: 'test' })
  const known = (key: string) => jobs.get(key)
  global = new StampedStore(stores[0] ?? expect.unreachable(), {} as never, { server: 'test', known, stamp })
}, 90_000)
afterAll(() => region[Symbol.asyncDispose]())

const jobs = new Map()
/** Without it, the server would abort the job of a rollout. */
function haltedSubject(subject: string, operation: string) {
  const flags = { autoRollback: false, oneStep: true, checkOnly: false }
  const rules = { soakMs: 0, patienceMs: 1000, failuresPerMillion: 0, regions: [], ...flags }
  const versions = { active: NO_VERSION, next: NO_VERSION, wanted: NO_VERSION }
  const progress = { state: 'halted', stage: 'expand', waves: [], wave: 0, canary: '', without: [], attempt: 1 }
  const record = { subject, operation, nodes: false, note: '', hints: {}, rules, ...versions, ...progress }
  return { kind: 'put', key: subjectKey(subject), value: subjectCodec.encode(record) }
}

/** One step of a job, with the audit record that a server would write. */
async function step(operation: string, phase: string, kind = 'rollout') {
  const subject = `parameters/${operation}`
  const beside = phase === 'run' || phase === 'halted' ? [haltedSubject(subject, operation)] : []
  const job = { operation, kind, order: { subject }, subject: 'v2', phase, note: '', reason: '', requester: '' }
  const [key, value] = [
    `/job/${operation}`,
    Buffer.from(JSON.stringify({ ...job, startedWallMs: 1, updatedWallMs: 2 })),
  ]
  await global.txn({ guards: [], operations: [{ kind: 'put', key, value }, ...beside] })
  jobs.set(key, { key, value })
}

async function json(line: string) {
  const { exit, stdout } = await run(region.server.address, `${line} --json`)
  return { exit, ...JSON.parse(stdout) }
}

async function receiver(answer: (response: ServerResponse, count: number) => unknown) {
  const started = await startReceiver(answer)
  RECEIVERS.add(started.host)
  return { ...started, [Symbol.dispose]: () => (RECEIVERS.delete(started.host), started[Symbol.dispose]()) }
}

test('webhooks are signed, retried in order, follow no redirect, and do not wait for each other', async () => {
  using elsewhere = await receiver((response) => response.end())
  using good = await receiver((response, count) => response.writeHead(count === 1 ? 503 : 204).end())
  using hanging = await receiver(() => {})
  using moved = await receiver((response) => response.writeHead(307, { location: elsewhere.url }).end())
  const { secret } = await json(`webhooks set good ${good.url} --type rollout.* --operation first`)
  expect(await json(`webhooks set good ${good.url} --type rollout.* --operation first`)).toMatchObject({ secret })
  await json(`webhooks set hanging ${hanging.url}`)
  await json(`webhooks set moved ${moved.url}`)
  await step('r1', 'run')
  await step('r1', 'halted')
  await step('other', 'halted', 'backup')
  await step('r2', 'halted')
  await waitFor('both events', () => good.got.length === 3, PATIENT)
  expect(good.got.map(({ body, headers }) => new Webhook(secret).verify(body, headers))).toMatchObject(
    ['r1', 'r1', 'r2'].map((operation) => ({ type: 'rollout.halted', data: { operation, subject: 'v2' } })),
  )
  await waitFor('the state', async () => (await json('webhooks list')).webhooks[0].state === 'idle', PATIENT)
  expect((await json('webhooks list')).webhooks.slice(1)).toMatchObject([
    { name: 'hanging', pending: 2 },
    { name: 'moved', pending: 2, state: 'failing', error: expect.stringContaining('redirects') },
  ])
  expect(region.sources.facts()?.webhooks?.[2]).toMatchObject({ state: 'failing' })
  expect(await json('webhooks test moved')).toMatchObject({ exit: 6, status: 307 })
  expect(elsewhere.got).toEqual([])

  const signers = async (...secrets: string[]) => {
    await json('webhooks test good')
    const { body, headers } = good.got.at(-1) ?? expect.unreachable()
    return secrets.filter((each) => {
      try {
        return new Webhook(each).verify(body, headers)
      } catch {
        return false
      }
    })
  }
  const second = (await json('webhooks rotate good')).secret
  expect(await signers(secret, second)).toEqual([secret, second])
  const third = (await json('webhooks rotate good --overlap 0')).secret
  expect(await signers(secret, second, third)).toEqual([third])

  const { signal } = new AbortController()
  const audit = clientOf(AuditServiceDefinition, region.server).readAudit(
    { regional: false, sinceWallMs: 0n },
    { signal },
  )
  const { revision } = await global.status()
  const tier = clientOf(BackupServiceDefinition, region.server).readTier({ regional: false, revision }, { signal })
  const read = [
    ...(await Array.fromAsync(audit)).flatMap(({ lines }) => lines),
    ...(await Array.fromAsync(tier)).flatMap(({ records }) => records.map(({ value }) => String(value))),
    JSON.stringify(await json('webhooks list')),
  ].join('\n')
  expect(read).toContain('/webhook/good')
  for (const hidden of [secret, second, third, 'hidden-key']) expect(read).not.toContain(hidden)
  for (const name of ['good', 'hanging', 'moved'])
    expect(await json(`webhooks remove ${name}`)).toMatchObject({ removed: true })
  const late = await json(`webhooks set good ${good.url} --type rollout.* --operation first`)
  expect(late).toMatchObject({ error: { code: 'OPERATION_REUSED' } })
  expect([...region.fatal, ...region.errors]).toEqual([])
}, 120_000)

test.each([
  'webhooks set Bad http://127.0.0.1:1',
  'webhooks set a ftp://127.0.0.1:1',
  'webhooks set a http://user:word@127.0.0.1:1',
  'webhooks set a http://127.0.0.1:1 --type node.deed',
  'events --follow --after nonsense',
])('%s is refused', async (line) => {
  expect(await run(region.server.address, line)).toMatchObject({ exit: 2 })
  expect((await json('webhooks list')).webhooks).toEqual([])
})

test('the receiver of the manual accepts a signed event, and refuses one with another secret', async () => {
  const [, code = ''] = /```js\n([^]+?)```/.exec(readFileSync(join(HOME, 'docs/operating/events.md'), 'utf8')) ?? []
  const secret = (await json('webhooks set manual http://127.0.0.1:1 --type region.lost')).secret
  const env = { WEBHOOK_SECRET: secret, PORT: '0' }
  using child = spawn(process.execPath, ['--input-type=module', '-e', code], { cwd: import.meta.dirname, env })
  const host = `127.0.0.1:${/\d+/.exec(String(await once(child.stdout, 'data')))?.[0]}`
  RECEIVERS.add(host)
  await json(`webhooks set manual http://${host} --type region.lost`)
  expect(await json('webhooks test manual')).toMatchObject({ exit: 0, status: 204 })
  await json('webhooks rotate manual --overlap 0')
  expect(await json('webhooks test manual')).toMatchObject({ exit: 6, status: 401 })
  await json('webhooks remove manual')
  RECEIVERS.delete(host)
}, 60_000)

test('a stream resumes after its id, and says when that is too old; so does a webhook', async () => {
  const first = async (lastEventId: string, types: string[] = []) => {
    const { signal } = new AbortController()
    const stream = clientOf(EventServiceDefinition, region.server).streamEvents({ types, lastEventId }, { signal })
    for await (const { event } of stream) if (event !== undefined) return event
    return undefined
  }
  let status = 500
  using late = await receiver((response) => response.writeHead(status).end())
  await json(`webhooks set late ${late.url}`)
  const { lastEventId } = await json('events')
  await step('kept', 'failed')
  expect(await first(lastEventId)).toMatchObject({ type: 'operation.failed', data: { operation: 'kept' } })
  for (let at = 0; at < 500; at += 1) await step(`j${at}`, 'done')
  await step('last', 'halted')
  expect(await first(lastEventId, ['rollout.halted'])).toMatchObject({ data: { operation: 'last' } })
  await expect(first(lastEventId)).rejects.toMatchObject({ code: 'COMPACTED' })
  await expect(first('99999999-1-a')).rejects.toMatchObject({ code: 'COMPACTED' })
  expect((await json('events --limit 2000')).events).toHaveLength(500)
  const service = clientOf(EventServiceDefinition, region.server)
  const page = (pageToken: string) => service.listEvents({ types: [], pageSize: 1, pageToken }, PATIENT)
  expect((await page((await page('')).nextPageToken)).events).toMatchObject([{ data: { operation: 'j499' } }])

  status = 204
  await json(`webhooks set late ${late.url}`)
  await waitFor('the oldest kept event', () => late.got.some(({ body }) => body.includes('"j1"')), PATIENT)
  expect(late.got.map(({ body }) => JSON.parse(body).type)).toContain('events.lost')
  await json('webhooks remove late')
}, 120_000)
