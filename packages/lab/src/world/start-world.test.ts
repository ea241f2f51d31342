import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'

import { tempDir } from '@meridian/testkit'
import { expect, test } from 'vitest'

import { testWorldOptions } from '../../test/start-test-world.ts'
import { startWorld } from './start-world.ts'

test('a world uses the round trips that its topology names, and checks them before it writes files', async () => {
  await using folder = await tempDir('start-world')
  const dataDir = join(folder.path, 'data')
  const options = testWorldOptions(dataDir, 24_000)
  const topologyFile = join(folder.path, 'topology.yaml')
  const wan = join(folder.path, 'wan/own.csv')
  const committed = await readFile(options.topologyFile, 'utf8')
  await writeFile(topologyFile, committed.replace('wan: wan/aws.yaml', 'wan: wan/own.csv'))
  await expect(startWorld({ ...options, topologyFile })).rejects.toThrow(`${wan}: cannot be read`)

  await mkdir(dirname(wan))
  await writeFile(wan, 'from,to,ms\nus-east-1,eu-west-1,70.5\nus-east-1,ap-southeast-1,235.8\n')
  await expect(startWorld({ ...options, topologyFile })).rejects.toThrow(
    `${wan}:3 the round trip of eu-west-1 and ap-southeast-1 is missing`,
  )
  expect(await readdir(folder.path)).toEqual(['topology.yaml', 'wan'])
})
