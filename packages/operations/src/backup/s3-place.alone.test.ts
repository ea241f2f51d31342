import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { systemClock } from '@meridian/loop'
import { tempDir } from '@meridian/testkit'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { s3Account } from './s3-account.ts'
import { s3Failure } from './s3-failure.ts'
import { S3Place } from './s3-place.ts'

// Answers that the S3 server of the integration tests never gives.

const KEY = { AWS_ACCESS_KEY_ID: 'k', AWS_SECRET_ACCESS_KEY: 's' }
let opened: AsyncDisposableStack
let home: string

beforeEach(async () => {
  opened = new AsyncDisposableStack()
  home = opened.use(await tempDir('aws')).path
  // The SDK must find nothing of this machine, and must not ask the metadata service of a cloud.
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) vi.stubEnv(name, undefined)
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true')
  vi.stubEnv('AWS_CONFIG_FILE', join(home, 'config'))
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', join(home, 'credentials'))
})
afterEach(async () => {
  await opened.disposeAsync()
  vi.unstubAllEnvs()
})

type Answer = (request: IncomingMessage, response: ServerResponse) => unknown

async function placeThat(answer: Answer, variables: object = KEY, stallMsMax = 30_000): Promise<S3Place> {
  const server = createServer((request, response) => void answer(request, response)).listen(0, '127.0.0.1')
  await once(server, 'listening')
  opened.defer(() => server.close().closeAllConnections())
  const { port } = server.address() as AddressInfo
  const account = s3Account({ ...variables, AWS_ENDPOINT_URL: `http://127.0.0.1:${port}` })
  const clock = { ...systemClock, sleep: () => Promise.resolve() }
  return new S3Place({ account, bucket: 'b', prefix: 'p/', clock, signal: new AbortController().signal, stallMsMax })
}

const errorXml = (code: string): string => `<Error><Code>${code}</Code><Message>text</Message></Error>`
const stored = (response: ServerResponse) => response.writeHead(200, { etag: '"1"' }).end()

it.each([
  [404, '', ['put', 'list', 'get', 'delete']],
  [404, '<html><body>Not found</body></html>', ['put', 'list', 'get', 'delete']],
  [404, errorXml('NoSuchKey'), ['put', 'list']],
  [200, '<html><body>Welcome</body></html>', ['put', 'list']],
] as const)('the answer %i %s is no success of %j', async (status, body, calls) => {
  const place = await placeThat((_, response) => response.writeHead(status).end(body))
  for (const call of calls) {
    await expect(place[call]('a/1', Buffer.of(1)), call).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining('AWS_ENDPOINT_URL'),
    })
  }
})

it('an upload has the checksum that object lock demands, and is repeated after RequestTimeout', async () => {
  const content = Buffer.alloc(200_000, 'x')
  const seen: unknown[] = []
  const place = await placeThat(async (request, response) => {
    const isSame = (await buffer(request)).equals(content)
    seen.push([isSame, request.headers['content-md5'], request.headers['x-amz-content-sha256']])
    return seen.length === 1 ? response.writeHead(400).end(errorXml('RequestTimeout')) : stored(response)
  })
  await place.put('a/1', content)
  const sent = [
    true,
    createHash('md5').update(content).digest('base64'),
    createHash('sha256').update(content).digest('hex'),
  ]
  expect(seen).toEqual([sent, sent])
})

it('an upload goes on as long as it moves', async () => {
  const [stallMs, content] = [1_500, Buffer.alloc(40_000_000)]
  let attempts = 0
  const slowly: Answer = async (request, response) => {
    attempts += 1
    // 10 MB/s at most, so that it takes much longer than a stall may.
    for await (const chunk of request) await systemClock.sleep((chunk as Buffer).length / 10_000)
    stored(response)
  }
  await (await placeThat(slowly, KEY, stallMs)).put('a/1', content)
  expect(attempts).toBe(1)
})

it('an upload or a download that stalls is given up', async () => {
  const stall: Answer = (request, response) =>
    request.method === 'GET' && response.writeHead(200, { 'content-length': 2 }).write('a')
  const place = await placeThat(stall, KEY, 50)
  await expect(place.put('a/1', Buffer.of(1))).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  await expect(place.get('a/1')).rejects.toMatchObject({ code: 'UNAVAILABLE' })
})

it('without a key in the variables, key and region are those of the profile', async () => {
  await writeFile(join(home, 'credentials'), '[ops]\naws_access_key_id = FROMFILE\naws_secret_access_key = s\n')
  await writeFile(join(home, 'config'), '[profile ops]\nregion = eu-north-1\n')
  const signed: unknown[] = []
  const answer: Answer = ({ headers }, response) => signed.push(headers.authorization) && stored(response)
  await expect((await placeThat(answer, {})).put('a', Buffer.of())).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    message: expect.stringContaining('Set AWS_ACCESS_KEY_ID'),
  })
  vi.stubEnv('AWS_PROFILE', 'ops')
  await (await placeThat(answer, { AWS_PROFILE: 'ops' })).put('a', Buffer.of())
  expect(signed).toEqual([expect.stringMatching(/Credential=FROMFILE\/\d+\/eu-north-1\//)])
})

it('a missing region is named', () => {
  expect(s3Failure(new Error('Region is missing'), { name: 's3://b', bucket: 'b', endpoint: undefined })).toMatchObject(
    {
      code: 'CONFIG_INVALID',
      message: expect.stringContaining('Set AWS_REGION'),
    },
  )
})
