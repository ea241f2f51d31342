import { SignJWT } from 'jose'
import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Issuer } from './access-record.ts'
import { startIssuer } from './lab-issuer.ts'
import type { LabIssuer } from './lab-issuer.ts'
import { personOf } from './tokens.ts'

const BOB = { email: 'bob@example.com' }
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
  ['is no token', () => 'x', 'Invalid'],
])('a token that %s is refused', async (_, token, why) => {
  await expect(personOf(known, await token())).rejects.toMatchObject({
    code: 'FORBIDDEN',
    message: expect.stringContaining(why),
  })
})
