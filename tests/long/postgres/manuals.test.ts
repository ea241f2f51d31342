import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freeBasePort, tempDir, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { MAIN, THIS_SOURCE } from '../../support/program.ts'

it('the sections "Try ..." of the manual work with the compiled program', async () => {
  await using folder = await tempDir('meridian-manual-')
  const { path: cwd } = folder
  const env = { ...process.env, MERIDIAN_DATA: join(cwd, 'world') }
  const up = spawn(process.execPath, [MAIN, 'up', '--postgres', '--base-port', String(await freeBasePort())], { env })
  const ended = once(up, 'exit')
  await using _ = { [Symbol.asyncDispose]: async () => void (up.kill(), await ended) }
  let said = ''
  for (const stream of [up.stdout, up.stderr]) stream.on('data', (chunk) => (said += chunk))
  await waitFor('the sample shop', () => said.includes('regions are running'), {
    timeoutMs: 300_000,
    giveUp: () => (up.exitCode === null ? undefined : `ended with ${up.exitCode}`),
    diagnose: () => said,
  })
  await symlink(join(THIS_SOURCE.home, 'examples'), join(cwd, 'examples'))
  const follow = async (page: string): Promise<string> => {
    const [section = ''] = /^## Try .*?^## /ms.exec(await readFile(join(THIS_SOURCE.home, page), 'utf8')) ?? []
    for (const [, text = '', name = ''] of section.matchAll(/```yaml\n(# (\S+).*?)```/gs))
      await writeFile(join(cwd, name), text)
    let printed = ''
    for (const [, line] of section.matchAll(/^\.\/meridian (.*)/gm)) {
      const args = ['-c', `exec "$0" "$1" ${line}`, process.execPath, MAIN]
      printed += (await promisify(execFile)('sh', args, { cwd, env })).stdout
    }
    return printed
  }
  const schema = await follow('docs/postgres/schema.md')
  for (const text of ['NEEDS A FREEZE', 'refunds is sharded by tenant_id', 'refunds: added'])
    expect(schema).toContain(text)
  expect(await follow('docs/operating/settings.md')).toMatch(/work_mem +32MB +eu-west-shop-agent +applied/)
}, 900_000)
