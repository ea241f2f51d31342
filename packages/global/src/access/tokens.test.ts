import { once } from 'node:events'
import { createServer } from 'node:http'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { codeOf } from '@meridian/topology'
import { jwtVerify, SignJWT } from 'jose'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import type { Issuer } from './access-record.ts'
import { startIssuer } from './lab-issuer.ts'
import type { LabIssuer } from './lab-issuer.ts'
import { signingKeys } from './signing-keys.ts'
import { personOf } from './tokens.ts'

const BOB = { email: 'bob@example.com' }
const UNSURE = { ...BOB, email_verified: undefined }
const nowS = Math.floor(Date.now() / 1000)
let issuer: LabIssuer
let stranger: LabIssuer
let known: Issuer

beforeAll(async () => {
  issuer = await startIssuer()
  stranger = await startIssuer()
  const keys = await (await fetch(`${issuer.url}/keys`)).text()
  known = { url: issuer.url, clientId: issuer.clientId, nameClaim: 'email', keys }
})
afterAll(async () => {
  await issuer[Symbol.asyncDispose]()
  await stranger[Symbol.asyncDispose]()
})

it('a token names a person and his groups', async () => {
  const token = await issuer.sign({ ...BOB, groups: ['sre', 7, 'dba'] })
  expect(await personOf(known, token)).toEqual({ name: 'bob@example.com', groups: ['sre', 'dba'] })
  // The clock of the issuer may be ahead, or ours.
  expect(await personOf(known, await issuer.sign({ ...BOB, exp: nowS - 30 }))).toMatchObject({ name: BOB.email })
})

it('an issuer whose addresses are trusted need not say that they are verified, but may deny it', async () => {
  const trusted = { ...known, trustsAddresses: true }
  expect(await personOf(trusted, await issuer.sign(UNSURE))).toMatchObject({ name: BOB.email })
  await expect(personOf(trusted, await issuer.sign({ ...BOB, email_verified: false }))).rejects.toThrow('not verified')
})

const unsigned = (claims: object): string =>
  [{ alg: 'none' }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.') + '.'

it.each<[string, () => Promise<string> | string, string]>([
  ['has expired', () => issuer.sign({ ...BOB, exp: nowS - 120 }), 'it has expired'],
  ['does not count yet', () => issuer.sign({ ...BOB, nbf: nowS + 600 }), '"nbf"'],
  ['never expires', () => issuer.sign({ ...BOB, exp: undefined }), '"exp"'],
  ['is for another client', () => issuer.sign({ ...BOB, aud: 'wiki' }), '"aud"'],
  ['is from another issuer', () => stranger.sign(BOB), 'no applicable key'],
  ['says that it is from the issuer', () => stranger.sign({ ...BOB, iss: issuer.url }), 'no applicable key'],
  ['is not signed', () => unsigned({ ...BOB, iss: issuer.url, aud: issuer.clientId, exp: nowS + 600 }), 'alg'],
  [
    'is signed with the public key as a secret',
    () => new SignJWT(BOB).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(known.keys)),
    'alg',
  ],
  ['names nobody', () => issuer.sign({ groups: ['sre'] }), 'there is no email'],
  ['has an address that nobody has verified', () => issuer.sign({ ...BOB, email_verified: false }), 'not verified'],
  ['does not say that its address is verified', () => issuer.sign(UNSURE), '--trust-addresses'],
  ['is no token', () => 'x', 'Invalid'],
])('a token that %s is refused', async (_, token, why) => {
  await expect(personOf(known, await token())).rejects.toMatchObject({
    code: 'FORBIDDEN',
    message: expect.stringContaining(why),
  })
})

it.each<[string, Record<string, unknown>, string[]]>([
  ['', { groups: 'Domain Admins' }, ['Domain Admins']],
  ['roles', { groups: ['sre'], roles: ['dba'] }, ['dba']],
  ['realm_access.roles', { realm_access: { roles: ['dba'] } }, ['dba']],
  ['https://example.com/groups', { 'https://example.com/groups': ['dba'] }, ['dba']],
  ['constructor.name', {}, []],
])('the claim "%s" names the groups', async (groupsClaim, claims, groups) => {
  const token = await issuer.sign({ ...BOB, ...claims })
  expect(await personOf({ ...known, groupsClaim }, token)).toEqual({ name: BOB.email, groups })
})

/** An issuer that answers with the keys of `signer`, and with `people` by their access tokens. */
async function countingIssuer(signer: LabIssuer, people: Readonly<Record<string, object>> = {}) {
  const requests: string[] = []
  const server = createServer((request, response) => void answer(request, response)).listen(0, '127.0.0.1')
  async function answer({ url: path = '', headers }: IncomingMessage, response: ServerResponse): Promise<void> {
    requests.push(path)
    const answers: Record<string, object | undefined> = {
      '/.well-known/openid-configuration': { issuer: url, jwks_uri: `${url}/keys`, userinfo_endpoint: `${url}/me` },
      '/keys': Object(await (await fetch(`${signer.url}/keys`)).json()),
      '/me': people[headers.authorization?.slice('Bearer '.length) ?? ''],
    }
    response.writeHead(answers[path] === undefined ? 401 : 200).end(JSON.stringify(answers[path]))
  }
  await once(server, 'listening')
  const url: string = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const close = (): void => server.close().closeAllConnections()
  onTestFinished(close)
  return { url, close, asked: (path: string) => requests.filter((each) => each === path).length }
}

it('UserInfo counts only for the person of the ID token', async () => {
  const { url } = await countingIssuer(issuer, {
    bobs: { ...BOB, email_verified: true, sub: 'bob', groups: ['sre'] },
    mals: { ...BOB, sub: 'mal', email_verified: 'false' },
  })
  const person = async (claims: object, accessToken?: string) =>
    personOf({ ...known, url }, await issuer.sign({ ...claims, iss: url }), accessToken)
  expect(await person({ sub: 'bob' }, 'bobs')).toEqual({ name: BOB.email, groups: ['sre'] })
  expect(await person({ ...UNSURE, sub: 'bob', groups: [] }, 'bobs')).toEqual({ name: BOB.email, groups: [] })
  await expect(person({ ...UNSURE, sub: 'bob' }, 'expired')).rejects.toThrow('does not say that')
  await expect(person({ sub: 'eve' }, 'bobs')).rejects.toThrow('the access token belongs to another person')
  await expect(person({ sub: 'mal' }, 'mals')).rejects.toThrow('bob@example.com is not verified')
  await expect(person({ sub: 'bob' }, 'expired')).rejects.toThrow('/me answered 401')
  await expect(person({ sub: 'bob' })).rejects.toThrow('there is no email')
  expect(await person({ sub: 'eve', email: 'eve@example.com' }, 'bobs')).toEqual({
    name: 'eve@example.com',
    groups: [],
  })
})

it('an unknown key is fetched, at most every 5 s, and a withdrawn one ends', async () => {
  await using signer = await startIssuer()
  const { url, asked, close } = await countingIssuer(signer)
  let nowMs = 0
  const keys = signingKeys(url, known.keys, () => nowMs)
  const verdict = (token: string) => jwtVerify(token, keys).then(() => 'valid', codeOf)
  const [first, foreign] = [await signer.sign(BOB), await stranger.sign(BOB)]
  const UNKNOWN = 'ERR_JWKS_NO_MATCHING_KEY'
  expect(await Promise.all([first, foreign, first].map(verdict))).toEqual(['valid', UNKNOWN, 'valid'])
  nowMs = 4_999
  expect([await verdict(foreign), asked('/keys')]).toEqual([UNKNOWN, 1])
  await signer.rotate()
  const second = await signer.sign(BOB)
  nowMs = 60_000
  expect([await verdict(first), await verdict(second), asked('/keys')]).toEqual([UNKNOWN, 'valid', 2])
  close()
  nowMs = 200_000
  expect([await verdict(second), await verdict(foreign)]).toEqual(['valid', 'UNAVAILABLE'])
})
