import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freeBasePort, tempDir, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { MAIN } from '../../support/program.ts'

const PAGE = new URL('../../../docs/operating/certificates.md', import.meta.url)

it("the manual's commands enroll the machines of a topology file, and a revoked machine is told so", async () => {
  await using stack = new AsyncDisposableStack()
  const { path } = stack.use(await tempDir('enroll-'))
  const topology = `basePort: ${await freeBasePort()}
tls: { folder: 'tls/{process}' }
regions:
  - id: us-east
    zones: [a]
    hosts:
      - { name: h1, address: 127.0.0.1, zone: a, runs: [voter, etcd, server] }
      - { name: h2, address: 127.0.0.2, zone: a, runs: [node] }
`
  const envOf = (host: string) => ({
    ...process.env,
    MERIDIAN_STATE: join(path, host),
    MERIDIAN_REGIONS: join(path, host),
  })
  for (const host of ['h1', 'h2']) {
    await mkdir(join(path, host))
    await writeFile(join(path, host, 'topology.yaml'), topology)
  }
  const on = async (host: string, line: string): Promise<string> =>
    (await promisify(execFile)(process.execPath, [MAIN, ...line.split(' ')], { env: envOf(host) })).stdout.trim()
  const keep = (host: string) => {
    const keeper = spawn(process.execPath, [MAIN, 'certs', 'keep', 'us-east', '--host', host], { env: envOf(host) })
    let told = ''
    keeper.stderr.on('data', (chunk) => (told += String(chunk)))
    const ended = once(keeper, 'exit')
    stack.defer(async () => void (keeper.kill(), await ended))
    return (text: string) => waitFor(text, () => told.includes(text), { timeoutMs: 120_000, diagnose: () => told })
  }

  const typed = [...(await readFile(PAGE, 'utf8')).matchAll(/^(h\d)\$ meridian (.+?)(?: +#.*)?$/gm)]
  expect(typed).toHaveLength(4)
  let printed = ''
  for (const [, host = '', written = ''] of typed) {
    const line = written.replace('TOKEN', printed.split(' ').at(-1) ?? '')
    if (line !== written) expect(printed).toBe(`meridian ${line}`)
    printed = await on(host, line)
    if (line.startsWith('certs enroll') && host === 'h1') await keep(host)('renewing certificates')
  }
  await on('h2', 'certs keep us-east --host h2 --once')
  expect(await on('h2', `certs status --dir ${join(path, 'h2/tls')}`)).toContain('2 certificates, 0 to renew')

  await expect(on('h1', 'certs revoke us-east/h2 --wait 1s')).rejects.toMatchObject({
    code: 6,
    stdout: expect.stringContaining('us-east/h2 still has access'),
  })
  expect(await on('h1', 'certs revoke us-east/h2')).toContain('us-east/h2 has no access any more')
  await keep('h2')('does not know the key of this machine')
}, 600_000)
