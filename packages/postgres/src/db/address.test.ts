import { writeFile } from 'node:fs/promises'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { formatAddress, parseAddress } from './address.ts'
import { passwordOf } from './connection.ts'

it('reads several hosts, escapes and files, and wants a checked certificate of other machines', () => {
  const address = parseAddress('postgresql://a%40b@db1,[::1]:6432/my%2Fdb?password_file=/run/a%20b')
  expect(address).toMatchObject({ user: 'a@b', database: 'my/db', sslmode: 'verify-full', passwordFile: '/run/a b' })
  expect(formatAddress(address)).toBe('postgres://a%40b@db1:5432,[::1]:6432/my%2Fdb')
  expect(parseAddress('postgres://a@127.0.0.1/d').sslmode).toBe('disable')
  expect(parseAddress('postgres://a@127.0.0.1.example/d').sslmode).toBe('verify-full')
})

it.each([
  ['postgres://a:s3cret@h/d', 'has a password'],
  ['postgres://a:s3/cret@h/d', 'has a password'],
  ['postgres://a:s3?cret@h/d', 'has a password'],
  ['postgres://a:s3/c?ret@h/d', 'must have the form'],
  ['postgres://a@h/d?password=s3cret', 'has a password'],
  ['host=h password=s3cret', 'has a password'],
  ['postgres://a@h/d?s3cret', 'unknown parameter'],
  ['postgres://a@h/d?sslmode=s3cret', 'as sslmode'],
  ['postgres://a@h:s3cret/d', 'HOST:PORT'],
  ['postgres://a@h/s3%', 'escape'],
  ['s3cret', 'must have the form'],
])('refuses %s without repeating it', (url, message) => {
  expect(() => parseAddress(url)).toThrow(message)
  expect(() => parseAddress(url)).not.toThrow('s3')
})

it.each(['a b', 'a b\n', '\uFEFFa b\r\n', 'a b\r', 'a b\n\n  '])(
  'the password in a file with %j is its first line',
  async (text) => {
    await using folder = await tempDir('password-')
    await writeFile(`${folder.path}/p`, text)
    expect(await passwordOf(parseAddress(`postgres://u@h/d?password_file=${folder.path}/p`))).toBe('a b')
  },
)
