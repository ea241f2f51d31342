import { X509Certificate } from 'node:crypto'
import { EventEmitter } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { identityIn } from '@meridian/topology'
import { expect, it } from 'vitest'
import { createProgram } from '../../program/program.ts'
import { runProgram } from '../../program/run-program.ts'
import { addCertsCommand } from './commands.ts'

async function certs(dir: string, line: string): Promise<{ exit: number; text: string }> {
  let text = ''
  const sink = { write: (chunk: string | Uint8Array) => (text += String(chunk)) }
  const write = { stdout: sink, stderr: sink }
  const program = createProgram({ version: '1', env: {}, signals: new EventEmitter(), write })
  addCertsCommand(program)
  return { exit: await runProgram(program, ['certs', ...line.split(' '), '--dir', dir]), text }
}

it.each([
  ['issue --host h1', '--host needs the region'],
  ['issue us-east --feed', 'need --client'],
  ['issue --client a --address db.example.org:443', 'without a port'],
  ['issue --client a --address a,b', 'without a port'],
  ['issue --client ../a', 'cannot be the name of a client certificate'],
  ['issue --life 5ms', 'at least 1s'],
  ['rotate', 'root.crt'],
  ['root switch', 'certs root add'],
])('certs %s is refused', async (line, cause) => {
  await using dir = await tempDir()
  expect(await certs(dir.path, line)).toEqual({ exit: 2, text: expect.stringContaining(cause) })
})

it('the names that `issue` accepts survive a renewal, and `status` shows them beside a damaged file', async () => {
  await using dir = await tempDir()
  const issue = 'issue --client ca --address *.example.org my_host 10.0.0.1 2001:db8::1'
  for (const line of ['init', issue, 'rotate --all', 'status']) expect((await certs(dir.path, line)).exit, line).toBe(0)
  const { certsStatus } = await import('@meridian/deploy/certs')
  expect(await certsStatus(join(dir.path, 'issued'), Date.now())).toMatchObject([
    { hosts: ['*.example.org', 'my_host', '10.0.0.1', '2001:DB8:0:0:0:0:0:1'] },
  ])
  await writeFile(join(dir.path, 'broken.crt'), 'nonsense')
  const { exit, text } = await certs(dir.path, 'status --json')
  expect(exit).toBe(6)
  expect(JSON.parse(text)).toMatchObject({
    certificates: expect.arrayContaining([
      expect.objectContaining({ file: 'broken.crt', validity: 'unusable', expires: null }),
      expect.objectContaining({ file: 'issued/clients/ca/tls.crt', validity: 'valid' }),
    ]),
  })
})

it('each kind of name that can get a role is issued and renewed', async () => {
  await using dir = await tempDir()
  const names = ['Alice', 'bob+ops@example.com', '7_up', 'a.crt', 'tls.key', '-x', 'a'.repeat(64)]
  for (const line of ['init', ...names.map((name) => `issue --client=${name}`), 'rotate --all', 'status'])
    expect(await certs(dir.path, line), line).toMatchObject({ exit: 0 })
  for (const name of names) {
    const { subjectAltName } = new X509Certificate(await readFile(join(dir.path, 'issued/clients', name, 'tls.crt')))
    expect(identityIn(subjectAltName)).toMatchObject({ role: 'client', name })
  }
})
