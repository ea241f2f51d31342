import { X509Certificate } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { get } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { silentLogger, TlsIdentity } from '@meridian/loop'
import { ProbeServiceDefinition } from '@meridian/protocol'
import { ChannelPool, clientOf, implement, serve } from '@meridian/rpc'
import { freePort, tempDir } from '@meridian/testkit'
import { certificatesIn, identityIn, isTrusted } from '@meridian/topology'
import { afterAll, expect, it } from 'vitest'
import { newAuthority, newCertificate, newRoot } from '../../../packages/deploy/src/certs/issuer.ts'
import { visitorOf } from '../../../packages/gateway/src/api/visitor.ts'
import { holdersOf } from '../../../packages/gateway/src/routes/http-access.ts'
import { listening, serverFor } from '../../../packages/server/src/monitoring/serve.ts'

const stack = new AsyncDisposableStack()
afterAll(() => stack.disposeAsync())
const { path } = stack.use(await tempDir('region-cas-'))
const life = { nowMs: Date.now(), lifeMs: 3_600_000 }
const root = await newRoot('shop', life)
const [us, eu, voters, external] = await Promise.all(
  ['us-regional', 'eu-regional', 'us-global', 'Issuing CA 1'].map((name) => newAuthority(root, 'shop', name, life)),
)
let folders = 0

async function identity(authority, uri: string, world = 'shop'): Promise<TlsIdentity> {
  const [region, role, name] = uri.split('/')
  const { key, certificate } = await newCertificate(
    authority,
    world,
    { region, role, name, hosts: ['127.0.0.1'] },
    life,
  )
  const folder = join(path, String((folders += 1)))
  await mkdir(folder)
  const files = { 'ca.crt': root.certificate, 'tls.crt': certificate, 'tls.key': key }
  for (const [file, pem] of Object.entries(files)) await writeFile(join(folder, file), pem)
  return stack.use(await TlsIdentity.open(folder, silentLogger))
}

const vouched = ({ pems }: TlsIdentity): boolean =>
  isTrusted(
    new X509Certificate(pems.cert),
    certificatesIn(pems.cert.toString()).slice(1),
    certificatesIn(root.certificate),
  )

async function probe(from: TlsIdentity, to: TlsIdentity): Promise<string> {
  const services = [
    implement(ProbeServiceDefinition, { probe: () => Promise.resolve({ region: 'answered', receivedUs: 0n }) }),
  ]
  await using server = await serve({ listen: '127.0.0.1:0', services, log: silentLogger, tls: to })
  await using pool = new ChannelPool({ tls: from })
  return await clientOf(ProbeServiceDefinition, pool.channel(server.address))
    .probe({ source: '', sentUs: 0n }, { timeoutMs: 20_000 })
    .then(({ region }) => region, String)
}

const honest = await identity(eu, 'eu/server/eu-s1')

it.each([
  ['its own', us, 'us/server/us-s1'],
  ['an external', external, 'us/server/any-name'],
])('a server of %s CA is accepted', async (_, authority, uri) => {
  const tls = await identity(authority, uri)
  expect([vouched(tls), await probe(tls, honest), await probe(honest, tls)]).toEqual([true, 'answered', 'answered'])
})

it.each([
  ['of another region', eu, 'us/server/us-s1'],
  ['with the name of a server of another region', eu, 'eu/server/us-s1'],
  ['of the CA for voters', voters, 'us/server/us-s1'],
])('a server %s is refused as a caller, as a callee and as a signer', async (_, authority, uri) => {
  const tls = await identity(authority, uri)
  expect(vouched(tls)).toBe(false)
  expect(await probe(tls, honest)).toContain('is signed by the CA of another region or tier')
  expect(await probe(honest, tls)).toContain('without an identity that its CA may give')
})

it('the CA of a region signs no voter, no other cluster and no further CA', async () => {
  const below = await newAuthority(eu, 'shop', 'us-regional', life)
  const forged = [
    await identity(us, 'us/etcd-global/us-etcd-global'),
    await identity(us, 'us/server/us-s1', 'other'),
    await identity({ ...below, certificate: below.certificate + eu.certificate }, 'us/server/us-s1'),
  ]
  expect(forged.map(vouched)).toEqual([false, false, false])
  expect(vouched(await identity(voters, 'us/etcd-global/us-etcd-global'))).toBe(true)
})

it('the HTTP API and a router know a client only by the CA of its region', async () => {
  const mayRead = holdersOf('map:read', honest, (caller) => caller)
  await using server = serverFor(honest, 64, (request, response) => {
    const name = visitorOf(request, () => ({})).certificate?.name
    void mayRead(request).then(
      () => response.end(`${name} reads`),
      () => response.end(`${name} is refused`),
    )
  })
  const port = await freePort()
  await listening(server, `127.0.0.1:${port}`, 'the test')
  const answerTo = ({ pems }: TlsIdentity) =>
    new Promise((resolve, reject) => {
      const options = { ...pems, host: '127.0.0.1', port, agent: false }
      get(options, (response) => resolve(text(response))).on('error', reject)
    })
  expect(await answerTo(await identity(us, 'us/client/admin'))).toBe('admin reads')
  expect(await answerTo(await identity(eu, 'us/client/admin'))).toBe('undefined is refused')
  expect(await answerTo(await identity(voters, 'us/client/admin'))).toBe('undefined is refused')
})

it.each(['SHOP EU-Regional', ' shop \t eu-regional\n'])(
  'the issuer %j is bound, because OpenSSL takes it for the CA of eu',
  (CN) => {
    const names = ['us/server/us-s1', 'eu/server/eu-s1'].map(
      (uri) => identityIn(`URI:spiffe://shop/${uri}`, { CN })?.name,
    )
    expect(names).toEqual([undefined, 'eu-s1'])
  },
)
