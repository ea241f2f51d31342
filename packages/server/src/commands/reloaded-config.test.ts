import { join } from 'node:path'
import {
  firstTopology,
  loadProcessConfig,
  replaceFile,
  serversOfRegion,
  storeTopology,
  withHost,
  withRegion,
} from '@meridian/deploy'
import { silentLogger } from '@meridian/loop'
import { tempDir, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { ReloadedConfig } from './reloaded-config.ts'

it('a running process learns of databases and servers from its file, and keeps them if the file is damaged', async () => {
  await using dir = await tempDir()
  const database = { pool: 'shop', url: 'postgres://meridian@db/shop' }
  const text = firstTopology({ region: 'a', host: { address: '10.0.0.1' }, database })
  await storeTopology(dir.path, text)
  const config = await loadProcessConfig(join(dir.path, 'a/h1/meridian.yaml'))
  const warned: string[] = []
  const log = { ...silentLogger, info: () => {}, warn: (_, words) => void warned.push(words) }
  using reloaded = new ReloadedConfig({ config, place: config.agents[0] }, ({ agents }) => agents[0], log, 20)
  const seen: string[] = []
  reloaded.follow(() =>
    seen.push([...Object.keys(reloaded.place.peers), ...serversOfRegion(reloaded.config)].join(' ')),
  )

  const grown = withHost(withRegion(text, { id: 'b', host: { address: '10.0.0.2' }, database }), 'a', {
    address: '10.0.0.3',
  })
  await storeTopology(dir.path, grown)
  await waitFor('the change', () => seen.length > 1)
  await replaceFile(config.file, 'shared: [')
  await waitFor('the warning', () => warned.length > 0)
  expect(seen).toEqual(['10.0.0.1:24020', 'b-shop-agent 10.0.0.1:24020 10.0.0.3:24020'])
})
