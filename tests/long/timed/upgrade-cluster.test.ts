import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { tempDir } from '@meridian/testkit'
import { RELEASE } from '@meridian/topology'
import { expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { at, ledgerIds, lostIn, startBank } from '../../support/postgres-bank.ts'
import { startPostgresCluster } from '../../support/postgres-cluster.ts'
import { previousRelease, whyNoPreviousRelease } from '../../support/previous-release.ts'
import { MAIN, sourceMainOf } from '../../support/program.ts'

// Follows "From 0.8.0" in docs/operating/upgrade.md. Applications write through the proxies all the time.

const missing = await whyNoPreviousRelease()

it.skipIf(missing !== '')(
  `a cluster of the previous release is upgraded by the manual${missing}`,
  { timeout: 1_500_000 },
  async () => {
    const home = await previousRelease()
    await using folder = await tempDir('postgres-upgrade-')
    const [main, migrations] = [join(folder.path, 'main'), join(folder.path, 'migrations')]
    await symlink(sourceMainOf(home), main)
    const { startWorld } = await import(join(home, 'packages/lab/src/index.ts'))
    const { worldDefaults } = await import(join(home, 'packages/server/src/world.ts'))
    await using cluster = await startPostgresCluster({ startWorld, worldDefaults, main })
    const { world, sites, until, command } = cluster
    const insist = (line: string): Promise<string> => until(line, () => command(line), MOVE_ABORTED)
    const old = (line: string): Promise<unknown> =>
      until(line, () => promisify(execFile)(process.execPath, [main, '--data', world.dataDir, ...line.split(' ')]))
    const [us, eu] = await cluster.settled()
    const hasCopies = (states: string): Promise<unknown> =>
      until(`${us.id} has the copies ${states}`, async () => {
        const copies = await us.sql(`select document ->> 'state' as state from meridian.copy order by start_key`)
        return copies.map(({ state }) => state).join(' ') === states
      })

    await mkdir(migrations)
    await old('schema baseline shop')
    await writeFile(join(migrations, 'V1__note.sql'), 'ALTER TABLE accounts ADD note text')
    await old(`schema apply shop ${migrations} --soak 0s`)
    await using bank = await startBank({ until, sites: [us, eu] }, [1, 42])
    // The standby gets nothing from here on, so the takeover loses transactions.
    for (const { pid } of await us.sql<{ pid: number }>('select pid from pg_stat_replication'))
      process.kill(pid, 'SIGSTOP')
    await bank.wrote(us)
    const stopped = world.processes().flatMap(({ name, region }) => (region === us.id ? [name] : []))
    await Promise.all(stopped.map((name) => cluster.kill(name)))
    await insist(`region failover ${us.id} --powered-off --yes --reason test`)
    await Promise.all(stopped.map((name) => cluster.start(name)))
    await hasCopies('following')
    await insist(`region return ${us.id}`)
    await insist(`shard split ${at(42)}`)
    await insist(`range split ${at(42)}`)
    await insist(`range transfer ${at(42)} --to ${eu.id}`)
    await hasCopies('leading following')
    const lost = ledgerIds(await lostIn(cluster))
    const firstCopies = () => sites.map((site) => site.log('agent').split('"step":"copy').length)
    const copies = firstCopies()
    const serves = async (): Promise<void> => {
      for (const site of [us, eu]) await bank.wrote(site)
    }

    await rm(main)
    await symlink(MAIN, main)
    await command('postgres install shop')
    await serves()
    for (const kind of ['agent', 'proxy'] as const) {
      for (const site of sites) {
        await world.restart(site.processes[kind])
        await serves()
      }
    }
    await command('postgres verify shop')
    for (const { id, processes } of sites) {
      // Only the world can restart its processes, so the command just says when.
      const line = `upgrade run ${id} --to ${RELEASE.version} --install true>${folder.path}/{region} --timeout 100s`
      const due = until(`${id} is due`, () => existsSync(join(folder.path, id)))
      await Promise.all([command(line), due.then(() => world.restart(processes.server))])
    }
    await insist('upgrade finalize')

    await insist(`tenant move ${at(1)} --to ${eu.id}`)
    await hasCopies('leading following leading following')
    await writeFile(join(migrations, 'V2__mark.sql'), 'ALTER TABLE accounts ADD mark text')
    await command(`schema apply shop ${migrations} --soak 0s`)
    await serves()
    expect(lost).not.toEqual([])
    expect(await bank.missing()).toEqual(lost.filter((id) => bank.acknowledged.has(id)))
    expect(ledgerIds(await lostIn(cluster))).toEqual(lost)
    expect(firstCopies()).toEqual(copies)
  },
)
