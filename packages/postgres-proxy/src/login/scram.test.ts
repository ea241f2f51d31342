import { execFileSync } from 'node:child_process'
import { createHash, X509Certificate } from 'node:crypto'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { SqlError } from '../wire/sql-error.ts'
import { attempt, bindingOf, challenge, deriveKeys, SCRAM } from './scram.ts'
import { Users } from './users.ts'

// The example of RFC 7677.
const keys = await deriveKeys('pencil', { salt: Buffer.from('W22ZaJ0SNY7soEsUEjb6gQ==', 'base64'), iterations: 4096 })
const FIRST = 'n,,n=user,r=rOprNGfwEbeRWgbNEkqO'
const NONCE = '%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0'
const FINAL = `c=biws,r=rOprNGfwEbeRWgbNEkqO${NONCE},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=`

test('a right proof reveals the client key', () => {
  const secret = { ...keys, clientKey: undefined }
  expect(challenge(secret, undefined, SCRAM, FIRST, NONCE).verify(FINAL)).toEqual({
    keys,
    serverFinal: 'v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=',
  })
})

test('no changed message logs in', () => {
  const changed = (text: string) =>
    fc
      .tuple(fc.nat(text.length - 3), fc.nat(3), fc.string({ unit: 'binary-ascii', maxLength: 3 }))
      .map(([at, dropped, added]) => text.slice(0, at) + added + text.slice(at + dropped))
      // The last digit of base64 has spare bits, and Node reads _ as /.
      .filter((other) => other.slice(0, -2) !== text.slice(0, -2))
  const pairs = fc.oneof(fc.tuple(changed(FIRST), fc.constant(FINAL)), fc.tuple(fc.constant(FIRST), changed(FINAL)))
  fc.assert(
    fc.property(pairs, ([first, final]) => {
      try {
        expect(challenge(keys, undefined, SCRAM, first, NONCE).verify(final)).toBeUndefined()
      } catch (error) {
        if (!(error instanceof SqlError)) throw error
      }
    }),
    { numRuns: 1000 },
  )
})

test.each([
  ['an offer that was removed on the way', SCRAM, 'y'],
  ['a bound mechanism without a binding', `${SCRAM}-PLUS`, 'n'],
  ['a binding with the plain mechanism', SCRAM, 'p=tls-server-end-point'],
])('channel binding refuses %s', (_, mechanism, flag) => {
  expect(() => challenge(keys, Buffer.of(1), mechanism, `${flag},,n=,r=abc`)).toThrow(/channel binding/)
})

test.each([
  ['rsa:1024 -sha384', 'sha384'],
  ['rsa:1024 -sha256 -sigopt rsa_padding_mode:pss', 'sha256'],
  ['rsa:2048 -sha512 -sigopt rsa_padding_mode:pss -sigopt rsa_mgf1_md:sha256', 'sha512'],
  ['rsa:1024 -sha1 -sigopt rsa_padding_mode:pss', 'sha256'],
  ['rsa-pss -pkeyopt rsa_keygen_bits:1024 -sha384', 'sha384'],
  ['ed25519', undefined],
])('the channel binding of a certificate made with %s uses %s', (options, hash) => {
  const command = `req -x509 -nodes -subj /CN=proxy -keyout /dev/null -newkey ${options}`
  const certificate = new X509Certificate(execFileSync('openssl', command.split(' '), { stdio: 'pipe' }))
  expect(bindingOf(certificate)).toEqual(hash && createHash(hash).update(certificate.raw).digest())
})

test('a database cannot ask for endless work', async () => {
  const scram = attempt(() => Promise.resolve(keys))
  await expect(scram.prove(`r=${scram.clientFirst.slice(8)}x,s=AA==,i=2000000000`)).rejects.toThrow(/iterations/)
})

test.each([
  ['app hunter2', 'double quotes'],
  ['"a" "hunter2"', 'same user'],
  ['"b" "SCRAM-SHA-256$4096:hunter2"', 'incomplete'],
  [`"b" "md5${'0'.repeat(32)}"`, 'MD5'],
])('the users file refuses %s, without quoting it', (line, why) => {
  const read = () => new Users(`# users\r\n"a" "x""y"\r\n${line}`, 'users')
  expect(read).toThrow(new RegExp(`^users, line 3: .*${why}`))
  expect(read).not.toThrow(/hunter2/)
})

test('the users file may have further fields, and roles without a password, which cannot log in', async () => {
  const users = new Users('"a" "x""y" ""\r"b" "" ""\r\n"c" ""\n"d" "z" ; a comment', 'users')
  const accepts = async (name: string, password: string): Promise<boolean> => {
    const secret = await users.find(name).secret()
    return secret.storedKey.equals((await deriveKeys(password, secret)).storedKey)
  }
  expect([await accepts('a', 'x"y'), await accepts('d', 'z')]).toEqual([true, true])
  expect([await accepts('b', ''), await accepts('c', '')]).toEqual([false, false])
})

test('an unknown user has the same salt at each login', async () => {
  const users = new Users('', 'users')
  expect((await users.find('a').secret()).salt).toEqual((await users.find('a').secret()).salt)
})
