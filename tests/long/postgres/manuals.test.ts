import { execFile } from 'node:child_process'
import { readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { MAIN, THIS_SOURCE } from '../../support/program.ts'
import { upPostgres } from '../../support/running-lab.ts'

it('the sections "Try ..." of the manual work with the compiled program', async () => {
  await using folder = await tempDir('meridian-manual-')
  const { path: cwd } = folder
  const env = { ...process.env, MERIDIAN_DATA: join(cwd, 'world') }
  await using _ = await upPostgres(env.MERIDIAN_DATA)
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
