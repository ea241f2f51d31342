import { readdir } from 'node:fs/promises'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { KeptCluster } from '../../../test/kept-cluster.ts'
import { revokeMachine } from './first-machine.ts'
import { answerJoiner } from './join-port.ts'
import { readRoster, writeRoster } from './roster.ts'
import { Requests } from './signing.ts'
import { parseToken, pruneTokens } from './tokens.ts'

it('lets a command and the keeper write at the same time, and keeps one roster whole', async () => {
  await using dir = await tempDir('roster-')
  const rosters = [1, 2, 3, 4].map((n) => ({ first: 'a'.repeat(n), machines: [] }))
  await Promise.all(rosters.map((each) => writeRoster(dir.path, each)))
  expect(rosters).toContainEqual(await readRoster(dir.path))
  expect(await readdir(dir.path)).toEqual(['machines.json'])
})

it('keeps a revocation that comes while another machine joins', async () => {
  await using cluster = await KeptCluster.start()
  const { first, topologyFile } = cluster
  await cluster.machine('eu-west/h1').redeem(await cluster.token({ kind: 'region' }))
  const { secret } = parseToken(await cluster.token({ kind: 'witness' }))
  const [operator] = (await Requests.for(['admin'])).pems
  let revoked: Promise<unknown> | undefined
  // The join asks for it between reading the roster and writing it.
  const topology = () => ((revoked = revokeMachine(first.state, 'eu-west/h1')), Promise.resolve(first.topology))
  const claim = { region: 'us-west', witness: true, authorities: [], operator: operator?.pem }
  await answerJoiner({ state: first.state, topology, topologyFile, tell: () => {} }, 'key', { secret, claim })
  await revoked
  expect((await readRoster(first.dir))?.machines.map(({ name }) => name)).toEqual(['us-east/h1', 'us-west'])
  expect(await pruneTokens(first.dir, Date.now())).toBe(0)
})
