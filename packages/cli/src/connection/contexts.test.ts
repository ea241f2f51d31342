import { existsSync } from 'node:fs'
import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { MeridianError } from '@meridian/topology'
import { tempDir } from '@meridian/testkit'
import { expect, test } from 'vitest'
import { recordedRun } from '../../test/recorded-run.ts'
import type { Environment } from '../program/global-options.ts'
import { findPlaces } from './place.ts'
import { contextOf, localContextOf } from '../program/program.ts'
import type { Program } from '../program/program.ts'

/** Commands that show what others would connect with. */
function add(program: Program): void {
  for (const [name, of] of Object.entries({ see: contextOf, 'see-local': localContextOf }))
    program.command(name).action(async (_, self) => {
      const { options, terminal } = of(self)
      if (options.refusal !== undefined) await findPlaces(options)
      terminal.document({ tls: null, context: null, ...JSON.parse(JSON.stringify(options)) })
    })
  program.command('advise').action((_, self) => {
    contextOf(self).terminal.note('to go on: meridian region restart us-east')
    throw new MeridianError('NO_ROUTE', 'no leader')
  })
}

async function user() {
  const home = await tempDir('contexts')
  const folder = join(home.path, '.config/meridian')
  const run = (line: string, env: Environment = {}) =>
    recordedRun(line.split(' '), { add, env: { HOME: home.path, ...env } })
  const json = async (line: string, env?: Environment) => {
    const { exit, stdout } = await run(`${line} --json`, env)
    return { exit, ...JSON.parse(stdout) }
  }
  return {
    folder,
    file: join(folder, 'contexts.json'),
    run,
    json,
    [Symbol.asyncDispose]: () => home[Symbol.asyncDispose](),
  }
}

test('contexts are added, chosen and removed, and each of these can be repeated', async () => {
  await using me = await user()
  const twice = async (line: string): Promise<void> => {
    for (const already of [false, true])
      expect(await me.json(`context ${line}`), line).toMatchObject({ exit: 0, already })
  }
  await twice('add prod --server a.test:1 --server b.test:1 --tls certs')
  await twice('add local --data here')
  expect(await me.json('context show')).toMatchObject({ exit: 2 })
  await twice('use prod')
  const prod = { name: 'prod', servers: ['a.test:1', 'b.test:1'], nats: [], tls: resolve('certs'), data: null }
  expect(await me.json('context show')).toEqual({ exit: 0, context: prod })
  expect((await me.run('context show local')).stdout).toContain(`data     ${resolve('here')}\n`)
  expect((await me.run('context list')).stdout).toMatch(/\* +prod +a.test:1, b.test:1 .*\n +local /)
  expect((await me.run('context use prod', { MERIDIAN_DATA: '/d' })).stderr).toContain('MERIDIAN_DATA is set')
  expect((await stat(me.file)).mode & 0o777).toBe(0o600)
  await twice('unset')
  await twice('use prod')
  const { login } = await me.json('see')
  await mkdir(join(me.folder, 'logins'))
  await writeFile(login, '{}')
  await twice('remove prod')
  expect(existsSync(login)).toBe(false)
  expect(await me.json('context list')).toMatchObject({ current: null, contexts: [{ name: 'local' }] })
})

test('options come before the environment, and that before the current context', async () => {
  await using me = await user()
  for (const line of ['add a --server a.test:1 --tls /a', 'add b --data /b', 'use a']) await me.run(`context ${line}`)
  const a = { context: 'a', servers: ['a.test:1'], tls: '/a', login: join(me.folder, 'logins/a.json') }
  const b = { context: 'b', servers: [], data: '/b', tls: null, login: join(me.folder, 'logins/b.json') }
  const none = { context: null, servers: [], tls: null, login: join(me.folder, 'login.json') }
  for (const [line, env, expected] of [
    ['see', {}, a],
    ['see', { MERIDIAN_CONTEXT: '' }, a],
    ['see', { MERIDIAN_DATA: '/d' }, { ...none, data: '/d' }],
    ['see', { MERIDIAN_CONTEXT: 'b', MERIDIAN_DATA: '/d', MERIDIAN_TLS: '/t', MERIDIAN_LOGIN: '/l' }, b],
    ['see --server x.test:1', { MERIDIAN_CONTEXT: 'a' }, { ...none, servers: ['x.test:1'] }],
    ['see --data /d', { MERIDIAN_CONTEXT: 'a' }, { ...none, data: '/d' }],
    ['--context a see', { MERIDIAN_CONTEXT: 'b' }, a],
    ['see --context a --server x.test:1 --tls /t', {}, { ...a, servers: ['x.test:1'], tls: '/t' }],
    ['see-local', { MERIDIAN_CONTEXT: 'a' }, none],
    ['see --context a --data /d', {}, { exit: 2 }],
    ['see --context c', {}, { exit: 2, error: { message: 'there is no context "c"; the contexts are: a, b' } }],
    ['logout', { MERIDIAN_CONTEXT: 'c' }, { exit: 2 }],
  ] as const)
    expect(await me.json(line, env), `${line} ${JSON.stringify(env)}`).toMatchObject(expected)
  const { stderr } = await me.run('advise --context b')
  expect(stderr).toContain('to go on: meridian --context b region restart')
  expect(stderr).toContain(': meridian --context b status')
})

test('what a context cannot hold is refused', async () => {
  await using me = await user()
  await me.run('context add a --server a.test:1')
  const before = await readFile(me.file, 'utf8')
  for (const [line, says] of [
    ['add ../b --server b.test:1', 'is not a context name'],
    ['add b', 'either --server or --data'],
    ['add b --server b.test:1 --data d', 'either --server or --data'],
    ['add b --server b.test:1 --region us-east', 'keeps no --region'],
    ['add b --server b.test:1 --nats nats://me:secret@b.test:2', 'keeps no secrets'],
    ['add a --server b.test:1', 'exists with other settings'],
    ['use b', 'there is no context "b"'],
  ] as const)
    expect(await me.run(`context ${line}`), line).toMatchObject({ exit: 2, stderr: expect.stringContaining(says) })
  expect(await readFile(me.file, 'utf8')).toBe(before)
})

test('a bad file is named and left alone, and stops only commands that need it', async () => {
  await using me = await user()
  await mkdir(me.folder, { recursive: true })
  const one = { name: 'a', data: '/a' }
  const file = (contexts: unknown, more = {}) => JSON.stringify({ version: 1, contexts, ...more })
  for (const [text, says] of [
    ['{"version', 'it is not JSON'],
    ['null', 'the file is not an object'],
    [' '.repeat(2 ** 20 + 1), 'larger than 1 MiB'],
    [file([], { version: 2 }), 'reads version 1'],
    [file([], { current: 'a' }), 'the current context, a, is not in it'],
    [file([one, one]), 'twice'],
    [file([{ name: 'a' }]), 'either servers or data'],
    [file([{ name: 'a', servers: ['x'] }]), 'contexts[0].servers[0] is not host:port'],
    [file([{ ...one, tls: 'certs' }]), 'not an absolute path'],
  ] as const) {
    await writeFile(me.file, text)
    for (const line of ['status', 'context list', 'context add b --data /b']) {
      const { error } = await me.json(line)
      expect(error, line).toMatchObject({ code: 'CONFIG_INVALID', details: { path: me.file } })
      expect(error.message).toContain(says)
    }
    for (const line of ['version', 'see --server a.test:1']) expect(await me.json(line)).toMatchObject({ exit: 0 })
    expect(await readFile(me.file, 'utf8')).toBe(text)
  }
})

test('changes at the same time lose nothing, also no field of a later release', async () => {
  await using me = await user()
  await mkdir(me.folder, { recursive: true })
  await writeFile(me.file, JSON.stringify({ version: 1, later: 1, contexts: [{ name: 'a', data: '/a', later: 2 }] }))
  await Promise.all(['b', 'c', 'd', 'e'].map((name) => me.run(`context add ${name} --data /${name}`)))
  const written = JSON.parse(await readFile(me.file, 'utf8'))
  expect(written).toMatchObject({ later: 1, contexts: { 0: { later: 2 }, length: 5 } })
  expect(await readdir(me.folder)).toEqual(['contexts.json'])
})
