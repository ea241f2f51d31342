import { globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { regionPorts } from '../../packages/deploy/src/index.ts'
import { waitFor } from '../../packages/testkit/src/index.ts'
import { loopbackMachines, whyNoLoopbackMachines } from '../../tests/support/loopback-machines.ts'
import { storedVersions, unpack } from './archive.ts'
import { ORGANIZATIONS } from './machine-sample.ts'
import { BASE_PORT } from './sample-data.ts'
import { sqlAt, startStoredServer } from './stored-server.ts'

// Opens the stored machines of `init` by "Upgrade a stopped cluster" in docs/operating/upgrade.md.

const leftOut = whyNoLoopbackMachines()
const PATIENCE = { timeoutMs: 180_000, everyMs: 1_000 }

it.skipIf(leftOut !== '').each(storedVersions('machine'))(
  `${leftOut}a machine of format %i serves its database again`,
  { timeout: 600_000 },
  async (format) => {
    await using machines = await loopbackMachines()
    const folder = machines.pathOf('first')
    mkdirSync(folder)
    unpack('machine', format, folder)
    const recordedIn = readFileSync(join(folder, 'recorded-in'), 'utf8')
    for (const file of globSync(join(folder, '{state,config}/**/*.{yaml,json,conf,env}')))
      writeFileSync(file, readFileSync(file, 'utf8').replaceAll(recordedIn, folder))
    const meridian = async (line: string): Promise<string> => {
      const { code, out, err } = await machines.run('first', ...line.split(' '))
      if (code !== 0) throw new Error(`meridian ${line}: ${out}${err}`)
      return out
    }
    // The keys are not stored, so the machine gets new ones.
    for (const name of ['certs', 'tls']) rmSync(join(folder, 'state', name), { recursive: true })
    await meridian('certs init')
    await meridian('certs enroll us-east --host h1')

    await using server = await startStoredServer(join(folder, 'database'), join(folder, 'password'))
    await meridian('postgres install shop')
    // It runs until the machines are disposed of.
    let ended: unknown
    void machines.run('first', 'region', 'up').then((result) => (ended = result))
    const giveUp = (): string | undefined => (ended === undefined ? undefined : JSON.stringify(ended))
    await waitFor('the end of the upgrade', () => meridian('upgrade finalize'), { ...PATIENCE, giveUp })
    await meridian('join --yes')

    const proxy = server.url('app').replace(server.port, String(regionPorts(BASE_PORT, 0).proxy(1)))
    const url = `${proxy}&sslmode=verify-ca&sslrootcert=${join(folder, 'state/certs/root.crt')}`
    await waitFor('a write', () => sqlAt(url, `insert into organizations values (99, 'new')`), PATIENCE)
    expect(await sqlAt(url, 'table organizations order by id')).toEqual([...ORGANIZATIONS, { id: 99, name: 'new' }])
  },
)
