import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { loadTopology } from '@meridian/deploy'
import { initCerts, issueCerts, issueClient } from '@meridian/deploy/certs'
import { startIssuer } from '@meridian/global/lab-issuer'
import { readPems, silentLogger, TlsIdentity } from '@meridian/loop'
import { OwnershipServiceDefinition, ReplicaServiceDefinition } from '@meridian/protocol'
import { ChannelPool, clientOf } from '@meridian/rpc'
import { tempDir, waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { httpApi } from '../../support/http-api.ts'
import { RECEIVERS, REGION, startMemoryRegion } from '../../support/memory-region.ts'

const TOPOLOGY = fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url))
const stack = new AsyncDisposableStack()
let issuer, admin, anybody, region, stranger, renew

const bearer = async (name, claims = {}) => ({
  authorization: `Bearer ${await issuer.sign({ email: `${name}@example.com`, groups: [], ...claims })}`,
})
const callAs = async (name, line, body) => anybody.call(line, { body, headers: await bearer(name) })
const keyspaces = async () => (await admin.call('GET /v1/ranges')).body.ranges.map(({ keyspace }) => keyspace)

async function grant(name, role) {
  const body = { subject: `user:${name}@example.com`, roles: [role] }
  expect(await admin.call('POST /v1/access:grant', { body })).toMatchObject({ status: 200 })
  await waitFor('the role', async () => (await callAs(name, 'GET /v1/identity')).body.roles?.includes(role))
  return body
}

beforeAll(async () => {
  const { path } = stack.use(await tempDir('http-access-'))
  const committed = await loadTopology(TOPOLOGY)
  const topology = { ...committed, regions: [{ ...committed.regions[0], id: REGION }] }
  const life = { nowMs: Date.now(), lifeMs: 3_600_000 }
  await initCerts(path, topology, life.nowMs)
  await issueCerts(path, topology, REGION, life)
  await issueClient(path, topology, { region: REGION, name: 'admin' }, life)
  const open = async (name) => stack.use(await TlsIdentity.open(join(path, 'issued', name), silentLogger, 100))
  const tls = { server: await open('eu/eu-s1'), node: await open('eu/eu-n1') }
  region = stack.use(await startMemoryRegion(undefined, tls))
  const { address } = region.server
  await issueClient(path, topology, { region: REGION, name: 'stranger' }, life)
  stranger = stack.use(new ChannelPool({ tls: await open('clients/stranger') }))
  renew = async () => {
    await issueCerts(path, topology, REGION, { nowMs: Date.now(), lifeMs: 2 * life.lifeMs })
    return new X509Certificate((await readPems(tls.server.folder)).cert).serialNumber
  }
  const { pems } = await open('clients/admin')
  admin = httpApi(address, pems)
  anybody = httpApi(address, { ca: pems.ca })
  issuer = stack.use(await startIssuer())
  RECEIVERS.add(new URL(issuer.url).host)
  const body = { url: issuer.url, clientId: issuer.clientId, nameClaim: 'email' }
  expect(await admin.call('PUT /v1/access/issuer', { body })).toMatchObject({ status: 200 })
  await grant('viewer', 'viewer')
}, 90_000)
afterAll(() => stack.disposeAsync())

// First, while this address has records left.
it('a certificate without a role is refused by gRPC', async () => {
  const { deleteKeyspace } = OwnershipServiceDefinition.methods
  const request = { ...deleteKeyspace.requestType.decode(new Uint8Array()), keyspace: 'none' }
  const ownership = clientOf(OwnershipServiceDefinition, stranger.channel(region.server.address))
  await expect(ownership.deleteKeyspace(request, { timeoutMs: 30_000 })).rejects.toMatchObject({ code: 'FORBIDDEN' })
})

it('a certificate or a token says who calls, and a token comes first', async () => {
  expect((await admin.call('GET /v1/identity')).body.subjects).toEqual(['client:admin'])
  for (const api of [admin, anybody]) {
    const { body } = await api.call('GET /v1/identity', { headers: await bearer('viewer') })
    expect(body).toMatchObject({ subjects: ['user:viewer@example.com'], roles: ['viewer'] })
  }
})

it.each([
  ['no token', () => Promise.resolve({})],
  ['a text that is no token', () => Promise.resolve({ authorization: 'Bearer x' })],
  ['another scheme', () => Promise.resolve({ authorization: 'Basic eDp4' })],
  ['a token that has expired', () => bearer('viewer', { iat: 1000, exp: 2000 })],
  ['a token for another client', () => bearer('viewer', { aud: 'other' })],
])('%s gets 401', async (_, headersOf) => {
  for (const line of ['GET /v1/identity', 'GET /v1/ranges', 'GET /v1/events:stream', 'GET /cluster/nodes']) {
    const answer = await anybody.call(line, { headers: await headersOf() })
    expect(answer).toMatchObject({ status: 401, headers: { 'www-authenticate': expect.stringMatching(/^Bearer/) } })
  }
})

it('a viewer reads and changes nothing, and somebody without a role does not read', async () => {
  expect(await callAs('viewer', 'GET /v1/ranges')).toMatchObject({ status: 200 })
  expect(await callAs('guest', 'GET /v1/ranges')).toMatchObject({ status: 403 })
  for (const [line, body] of [
    ['POST /v1/keyspaces', { keyspace: 'seen', owner: 'eu' }],
    ['POST /v1/access:grant', { subject: 'user:viewer@example.com', roles: ['global-operator'] }],
    ['POST /v1/nodes/eu-n1:drain'],
    ['DELETE /cluster/nodes/eu-n1'],
  ]) {
    const refused = await callAs('viewer', line, body)
    expect(refused.body).toMatchObject({ status: 403, detail: expect.stringContaining('needs the permission') })
  }
  expect(await keyspaces()).not.toContain('seen')
})

it('a page of another origin cannot use the certificate of its browser', async () => {
  const from = async (origin) => (await admin.call('GET /v1/identity', { headers: { origin } })).status
  expect(await from(admin.url)).toBe(200)
  expect(await from(admin.url.replace('https', 'http'))).toBe(403)
})

it('deleting a keyspace needs a second person', async () => {
  await grant('first', 'global-operator')
  await grant('second', 'global-operator')
  await callAs('first', 'POST /v1/keyspaces', { keyspace: 'old', owner: 'eu' })
  const refused = await callAs('first', 'DELETE /v1/keyspaces/old')
  expect(refused.body).toMatchObject({ status: 403, detail: expect.stringContaining('needs a second person') })
  const [, id] = /approve (\w+)/.exec(refused.body.detail)
  const approve = async (name) => (await callAs(name, `POST /v1/proposals/${id}:approve`)).status
  expect([await approve('first'), await approve('viewer')]).toEqual([403, 403])
  expect(await keyspaces()).toContain('old')
  expect(await approve('second')).toBe(200)
  expect((await callAs('first', 'DELETE /v1/keyspaces/old')).status).toBeOneOf([200, 202])
  await waitFor('the keyspace to go', async () => !(await keyspaces()).includes('old'))
}, 60_000)

it('an open stream ends when the role of its caller is revoked', async () => {
  const body = await grant('leaver', 'viewer')
  const events = anybody.events('GET /v1/overview:watch', { headers: await bearer('leaver') })
  expect((await events.next()).value).toMatchObject({ event: undefined })
  expect(await admin.call('POST /v1/access:revoke', { body })).toMatchObject({ status: 200 })
  expect((await Array.fromAsync(events)).at(-1)).toMatchObject({ event: 'problem', data: { status: 403 } })
}, 60_000)

it('an auditor lists what was refused by gRPC and by HTTP, at the server or at the node in Meridian-Node', async () => {
  await grant('auditor', 'auditor')
  const listed = async (more = {}) =>
    (await anybody.call('GET /v1/audit/refusals', { headers: { ...(await bearer('auditor')), ...more } })).body.calls
  const ask = (definition, { address }) => clientOf(definition, stranger.channel(address))
  const [options, refused] = [{ timeoutMs: 30_000 }, { code: 'FORBIDDEN' }]
  const request = ReplicaServiceDefinition.methods.hasEntry.requestType.decode(new Uint8Array())
  await expect(ask(ReplicaServiceDefinition, region.node).hasEntry(request, options)).rejects.toMatchObject(refused)
  expect(await callAs('viewer', 'GET /v1/audit/refusals')).toMatchObject({ status: 403 })
  const ofNode = { method: 'ReplicaService/HasEntry', via: 'grpc', caller: expect.stringContaining('stranger') }
  await expect.poll(() => listed({ 'meridian-node': 'eu-n1' }), { timeout: 30_000 }).toMatchObject([ofNode])
  expect(await listed()).toContainEqual(
    expect.objectContaining({ ...refused, via: 'http', text: expect.stringContaining('viewer@example.com') }),
  )
  expect(await listed()).toContainEqual(
    expect.objectContaining({ ...refused, method: 'OwnershipService/DeleteKeyspace', via: 'grpc', peer: '127.0.0.1' }),
  )
}, 60_000)

it('the port shows a renewed certificate, and an open stream goes on', async () => {
  const shown = async () => {
    const answer = await admin.open('GET /v1/identity')
    const { serialNumber } = answer.socket.getPeerX509Certificate()
    answer.resume()
    return [answer.statusCode, serialNumber]
  }
  const events = admin.events('GET /v1/overview:watch')
  await events.next()
  const [before, renewed] = [await shown(), await renew()]
  expect(before).not.toContain(renewed)
  await expect.poll(shown, { timeout: 30_000 }).toEqual([200, renewed])
  await admin.call('POST /v1/keyspaces', { body: { keyspace: 'renewed', owner: 'eu' } })
  expect((await events.next()).value).toMatchObject({ event: undefined })
  await events.return()
}, 60_000)
