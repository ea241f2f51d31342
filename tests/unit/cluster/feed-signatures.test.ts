import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { RpcSnapshotSource } from '@meridian/client'
import { loadTopology } from '@meridian/deploy'
import { initCerts, issueCerts, issueClient } from '@meridian/deploy/certs'
import { FeedSignatures } from '@meridian/feed'
import { readPems, silentLogger, systemClock } from '@meridian/loop'
import { MapServiceDefinition } from '@meridian/protocol'
import type { GetSnapshotResponse } from '@meridian/protocol'
import { mapHandlers } from '@meridian/region-server'
import { ChannelPool, implement, serve } from '@meridian/rpc'
import { tempDir } from '@meridian/testkit'
import { GLOBAL_STREAM, parseStreamId, START_POSITION } from '@meridian/topology'
import { beforeAll, describe, expect, it } from 'vitest'

const TOPOLOGY = fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url))
const HOUR_MS = 3_600_000
const GLOBAL = 'meridian.feed.g'
const OWN = 'meridian.feed.e.us-east'
const ROUNDS = 500
const nowMs = Date.now()
const message = Buffer.alloc(2_000, 'a message')

const signers = new Map<string, FeedSignatures>()
const of = (name: string): FeedSignatures => {
  const signer = signers.get(name)
  if (signer === undefined) throw new Error(`no certificate of ${name}`)
  return signer
}

beforeAll(async () => {
  await using folder = await tempDir('feed-signatures-')
  const topology = await loadTopology(TOPOLOGY)
  const open = async (name: string, path: string) => {
    const pems = await readPems(join(folder.path, path))
    signers.set(name, new FeedSignatures({ pems }))
    return pems
  }
  const life = { nowMs, lifeMs: HOUR_MS }
  for (const world of ['ours', 'theirs']) {
    await initCerts(join(folder.path, world), topology, nowMs)
    await issueCerts(join(folder.path, world), topology, 'us-east', life)
  }
  await issueClient(join(folder.path, 'ours'), topology, { region: 'us-east', name: 'router' }, life)
  await open('router', 'ours/issued/clients/router')
  await open('node', 'ours/issued/us-east/us-east-n1')
  await open('nats', 'ours/issued/us-east/us-east-nats')
  await open('stranger', 'theirs/issued/us-east/us-east-s1')
  const first = await open('server', 'ours/issued/us-east/us-east-s1')

  // The same server after a renewal, and another world that trusts the same root.
  await issueCerts(join(folder.path, 'ours'), topology, 'us-east', { nowMs: nowMs + HOUR_MS / 2, lifeMs: HOUR_MS })
  expect((await open('renewed server', 'ours/issued/us-east/us-east-s1')).cert).not.toEqual(first.cert)
  await issueCerts(join(folder.path, 'ours'), { ...topology, name: 'other' }, 'us-east', life)
  await open('server of another world', 'ours/issued/us-east/us-east-s1')
})

interface Attempt {
  readonly by?: string
  readonly on?: string
  readonly heardOn?: string
  readonly heard?: Uint8Array
  readonly afterMs?: number
}

/** What a router says to a message. */
function answer({ by = 'server', on = GLOBAL, heardOn = on, heard = message, afterMs = 0 }: Attempt) {
  return of('router').complaint(heardOn, heard, of(by).sign(on, message), nowMs + afterMs)
}

describe('a message of the feed', () => {
  it.each<[string, Attempt]>([
    ['the global stream', {}],
    ['the stream of its region', { on: OWN }],
    ['a stream, with a renewed certificate', { by: 'renewed server', on: OWN, afterMs: HOUR_MS + 1 }],
  ])('is believed from a region server on %s', (_, attempt) => {
    expect(answer(attempt)).toBeUndefined()
  })

  it.each<[string, Attempt, string]>([
    [
      'the stream of another region',
      { on: 'meridian.feed.e.eu-west' },
      'server us-east-s1 of us-east may not publish it',
    ],
    ['another stream than it was signed for', { on: OWN, heardOn: GLOBAL }, 'its signature is wrong'],
    ['a stream, and was changed', { heard: message.with(7, 0) }, 'its signature is wrong'],
    ['a stream, from a node', { by: 'node' }, 'node us-east-n1 of us-east may not publish it'],
    ['a stream, from a NATS server', { by: 'nats' }, 'nats us-east-nats of us-east may not publish it'],
    ['a stream, from a client', { by: 'router' }, 'router of us-east may not publish it'],
    ['a stream, with a certificate of another root', { by: 'stranger' }, 'its certificate is not trusted'],
    ['a stream, from another world', { by: 'server of another world' }, 'its certificate is not trusted'],
    ['a stream, with an expired certificate', { afterMs: HOUR_MS + 1 }, 'its certificate is not trusted'],
  ])('is refused on %s', (_, attempt, complaint) => {
    expect(answer(attempt)).toBe(complaint)
  })

  it('is refused without a signature, and with one that cannot be read', () => {
    const signed = of('server').sign(GLOBAL, message)
    const complaint = (changed: object) => of('router').complaint(GLOBAL, message, { ...signed, ...changed }, nowMs)
    expect(complaint({ signature: '' })).toBe('it is not signed')
    expect(complaint({ signature: 'x' })).toBe('its signature is wrong')
    // That of another one, which a NATS server has seen.
    expect(complaint({ signature: of('nats').sign(GLOBAL, message).signature })).toBe('its signature is wrong')
    for (const certificates of ['', 'x', ',', signed.certificates.split(',')[0], `${signed.certificates},`.repeat(20)])
      expect(complaint({ certificates })).toBe('its certificate is not trusted')
  })

  it('costs little', () => {
    const microseconds = (work: () => void): number => {
      const begun = process.cpuUsage()
      for (let i = 0; i < ROUNDS; i++) work()
      const { user, system } = process.cpuUsage(begun)
      return Math.round((user + system) / ROUNDS)
    }
    const signature = of('server').sign(GLOBAL, message)
    const signing = microseconds(() => of('server').sign(GLOBAL, message))
    const checking = microseconds(() => of('router').complaint(GLOBAL, message, signature, nowMs))
    const bytes = signature.signature.length + signature.certificates.length
    process.stdout.write(`a signature: ${signing} µs of CPU time, its check: ${checking} µs, ${bytes} bytes\n`)
    expect(bytes).toBeLessThan(4_000)
  })
})

describe('a snapshot', () => {
  // The first record fills a chunk.
  const records = new Map([
    ['/a', Buffer.alloc(600_000)],
    ['/b', message],
  ])

  /** What a router gets from a server with this certificate, if the last chunk is changed on its way. */
  async function fetched(by: string, changed: Partial<GetSnapshotResponse> = {}, stream = GLOBAL_STREAM) {
    const handlers = mapHandlers(() => ({
      clock: systemClock,
      followers: { report: () => {}, ended: () => {} },
      snapshot: () => ({ stream, position: START_POSITION, records, digest: '1' }),
      signatures: of(by),
    }))
    const map = implement(MapServiceDefinition, {
      ...handlers,
      getSnapshot: async function* (request, call) {
        for await (const chunk of handlers.getSnapshot(request, call))
          yield chunk.digest === '' ? chunk : { ...chunk, ...changed }
      },
    })
    await using server = await serve({ listen: '127.0.0.1:0', log: silentLogger, services: [map] })
    await using pool = new ChannelPool()
    const source = new RpcSnapshotSource(pool, () => [server.address], systemClock, of('router'))
    return await source.fetch(GLOBAL_STREAM, new AbortController().signal)
  }

  it('is believed from a region server', async () => {
    expect([...(await fetched('server')).records.keys()]).toEqual(['/a', '/b'])
  })

  it.each<[string, Parameters<typeof fetched>, string]>([
    ['from a node at the address of a server', ['node'], 'node us-east-n1 of us-east may not'],
    ['from a NATS server', ['nats'], 'nats us-east-nats of us-east may not'],
    ['with a certificate of another root', ['stranger'], 'not trusted'],
    ['without a signature', ['server', { signed: undefined }], 'not signed'],
    ['without one of its records', ['server', { records: [] }], 'signature is wrong'],
    [
      'with a changed record',
      ['server', { records: [{ key: '/b', value: Buffer.alloc(message.length) }] }],
      'signature is wrong',
    ],
    ['at a made-up revision', ['server', { position: { incarnation: 1n, revision: 2n ** 62n } }], 'signature is wrong'],
    ['of another stream', ['server', {}, parseStreamId('e.us-east')], 'signature is wrong'],
  ])('is refused %s', async (_, attempt, complaint) => {
    await expect(fetched(...attempt)).rejects.toThrow(complaint)
  })
})
