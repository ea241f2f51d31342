import { freeBasePort, tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { launch } from '../../support/meridian-process.ts'

it('the drill lose-region-postgres meets its objectives', { timeout: 900_000 }, async () => {
  await using folder = await tempDir('meridian-drill-')
  const place = ['--lab', '--base-port', String(await freeBasePort()), '--out', folder.path]
  const { code, out, err } = await launch('drill', 'run', 'lose-region-postgres', ...place, '--json')
  const { verdict, why, error } = JSON.parse(out)
  expect([verdict, code], `${why ?? error?.message}\n${err}`).toEqual(['passed', 0])
})
