import { mkdir, readFile, stat, utimes, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { addClientCommands, createProgram, runProgram } from '@meridian/cli'
import { loadTopology } from '@meridian/deploy'
import { initCerts, issueCerts, issueClient } from '@meridian/deploy/certs'
import { accessHandlers, authorizeBy } from '@meridian/global'
import { startIssuer } from '@meridian/global/lab-issuer'
import { openOperationRig } from '@meridian/global/testing'
import { silentLogger, TlsIdentity } from '@meridian/loop'
import { AccessServiceDefinition, MapServiceDefinition } from '@meridian/protocol'
import { implement, serve } from '@meridian/rpc'
import { tempDir, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { startOidcProvider } from '../../support/oidc-provider.ts'
import { fetchIssuerKeys } from '../../../packages/server/src/issuer-keys.ts'

const notAllowed = (): never => {
  throw new Error('the caller has no permission for this')
}
const TOPOLOGY = fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url))

/** A server with the access service, and commands that call it. */
async function openCluster(stack: AsyncDisposableStack) {
  const folder = stack.use(await tempDir('login-'))
  const topology = await loadTopology(TOPOLOGY)
  const life = { nowMs: Date.now(), lifeMs: 3_600_000 }
  await initCerts(folder.path, topology, life.nowMs)
  await issueCerts(folder.path, topology, 'us-east', life)
  await issueClient(folder.path, topology, { region: 'us-east', name: 'admin' }, life)
  const certificate = (path: string): string => join(folder.path, 'issued', path)
  const rig = stack.use(await openOperationRig())
  const tls = stack.use(await TlsIdentity.open(certificate('us-east/us-east-s1'), silentLogger))
  const { store: globalStore, globalView } = rig
  const server = await serve({
    listen: '127.0.0.1:0',
    log: silentLogger,
    tls,
    authorize: authorizeBy(() => globalView.access),
    services: [
      implement(MapServiceDefinition, { getSnapshot: notAllowed, reportPositions: notAllowed }),
      implement(
        AccessServiceDefinition,
        accessHandlers(() => ({
          globalStore,
          globalView,
          fetchIssuerKeys,
          confinement: { set: notAllowed },
          wallMs: Date.now,
        })),
      ),
    ],
  })
  stack.use(server)
  const login = join(folder.path, 'login.json')
  /** Output of a command, and what it said so far. */
  const begin = (line: string, ...more: string[]) => {
    let out = ''
    const sink = { write: (chunk: string | Uint8Array) => (out += String(chunk)) }
    const program = createProgram({
      version: '1',
      env: { MERIDIAN_TLS: certificate('clients/admin'), MERIDIAN_LOGIN: login },
      write: { stdout: sink, stderr: sink },
    })
    addClientCommands(program)
    const ended = runProgram(program, ['--server', server.address, ...line.split(' '), ...more]).then(() => out)
    return { ended, out: () => out }
  }
  const run = (line: string, ...more: string[]): Promise<string> => begin(line, ...more).ended
  return { begin, run, login, globalStore }
}

it('somebody who has logged in has the roles of his name and groups, also while the issuer is away', async () => {
  await using stack = new AsyncDisposableStack()
  const { begin, run, login } = await openCluster(stack)
  await using issuer = await startIssuer()
  const logIn = async (person: Record<string, string>): Promise<string> => {
    const command = begin('login')
    const code = await waitFor('the code', () => / and enter (\S+)/.exec(command.out())?.[1])
    const enter = async (entered: string, origin: string): Promise<number> => {
      const body = new URLSearchParams({ ...person, code: entered })
      return (await fetch(`${issuer.url}/approve`, { method: 'POST', body, headers: { origin } })).status
    }
    expect(await enter(code, 'https://example.com')).toBe(403)
    expect(await enter('guessed', issuer.url)).toBe(404)
    expect(await enter(code, issuer.url)).toBe(200)
    return command.ended
  }

  expect(await run('login')).toContain('this cluster has no issuer')
  expect(await run(`access issuer ${issuer.url}`)).toContain('people log in at')
  await run('access grant group:sre region-operator')
  await run('access grant client:admin security-officer')
  await logIn({ email: 'eve@example.com', groups: 'guests' })
  expect(await run('route k/x')).toContain('group:guests needs the permission map:read')
  const bob = { email: 'bob@example.com', groups: 'sre' }
  expect(await logIn(bob)).toContain('logged in')
  expect((await stat(login)).mode & 0o777).toBe(0o600)
  expect(await run('whoami')).toContain('names: user:bob@example.com group:sre\nroles: region-operator')
  expect(await run('access revoke client:admin')).toContain('FORBIDDEN')

  const { url } = issuer
  await issuer[Symbol.asyncDispose]()
  expect(await run('whoami')).toContain('group:sre')
  expect(await run('login')).toContain(`${url} did not log you in`)
  expect(await run('whoami')).toContain('names: client:admin\nroles: security-officer')
})

it('logins at oidc-provider: UserInfo, groups, commands at once, and a new key', { timeout: 120_000 }, async () => {
  await using stack = new AsyncDisposableStack()
  const { begin, run, login, globalStore } = await openCluster(stack)
  await using issuer = await startOidcProvider({
    bob: { email: 'bob@example.com', email_verified: true, groups: 'guests', teams: ['Domain Admins', 'Büro'] },
  })
  const asked = (path: string): number => issuer.requests.filter((each) => each === path).length
  const logIn = async (account: string): Promise<void> => {
    const command = begin('login')
    await issuer.approve(await waitFor('the code', () => / and enter (\S+)/.exec(command.out())?.[1]), account)
    expect(await command.ended).toContain('logged in')
  }
  const edit = async (fields: object): Promise<void> =>
    writeFile(login, JSON.stringify({ ...JSON.parse(await readFile(login, 'utf8')), ...fields }))

  expect(await run(`access issuer ${issuer.url} --groups-claim teams`)).toContain('people log in at')
  expect(await run('access grant', 'group:Domain Admins', 'viewer')).toContain('group:Domain Admins: viewer')
  expect(await run('access show')).toMatch(/group:Domain Admins +viewer/)
  // An older release refuses the whole record if a subject has another character.
  const stored = await globalStore.get('/access', { signal: AbortSignal.timeout(60_000) })
  expect(JSON.parse(Buffer.from(stored?.value ?? []).toString()).grants).toEqual([
    { subject: expect.stringMatching(/^group:[\x21-\x7e]{1,200}$/), roles: ['viewer'] },
  ])

  await logIn('bob')
  const BOB = 'names: user:bob@example.com, group:Domain Admins, group:Büro\nroles: viewer'
  expect(await run('whoami')).toContain(BOB)
  expect(await run('whoami')).toContain(BOB)
  expect(asked('/me')).toBe(1)

  // A lock of a killed command is in the way too.
  await edit({ untilMs: 0 })
  await mkdir(`${login}.lock`)
  await utimes(`${login}.lock`, 0, 0)
  const before = asked('/token')
  for (const out of await Promise.all([run('whoami'), run('whoami'), run('whoami')])) expect(out).toContain(BOB)
  expect(asked('/token')).toBe(before + 1)
  await edit({ accessUntilMs: 0 })
  expect(await run('whoami')).toContain(BOB)
  expect(asked('/token')).toBe(before + 2)

  issuer.rotate()
  await edit({ untilMs: 0 })
  expect(await run('whoami')).toMatch(/has ended: .*invalid_grant/)
  await logIn('bob')
  const keysBefore = asked('/jwks')
  expect(await run('whoami')).toContain(BOB)
  expect(asked('/jwks')).toBe(keysBefore + 1)

  for (const content of ['null', '{"token":7}', '{"token":"secret', ' '.repeat(2 ** 20 + 1)]) {
    await writeFile(login, content)
    expect(await run('whoami')).toMatch(/login\.json: it [^"]*; log in again with: meridian login/)
  }
})
