import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { expect } from 'vitest'
import { MOVE_ABORTED } from './command-error.ts'
import { at, BANK, startBank } from './postgres-bank.ts'
import { startPostgresRegions } from './postgres-regions.ts'
import type { Name, RegionsOptions, Site } from './postgres-regions.ts'
import { run } from './run-command.ts'

const SCHEMA = `${BANK.schema}
  create table users (id serial primary key, mail text unique);
  create table jobs (id serial primary key, task text);`

/**
 * The option for tests that do not examine the limit of the pause. A migration that pauses for one second alone needs about
 * the default of ten while another test starts a cluster. A later `--pause` overrides it.
 */
export const AMPLE_PAUSE = '--pause 60s'

export interface Report {
  readonly exit: number
  readonly stderr: string
  readonly version: { readonly number: number; readonly label: string } | null
  readonly pauses: readonly { readonly outcome: string; readonly ms: number }[]
  readonly tables: readonly { readonly name: string; readonly kind: string; readonly column?: string }[]
}

/** Regions under writes, with global users and local jobs. `us` owns tenant 1 and `eu` tenant 11. */
export async function startLoginRegions(options: RegionsOptions, standbys?: readonly Name[]) {
  await using stack = new AsyncDisposableStack()
  const regions = stack.use(
    await startPostgresRegions({ schema: SCHEMA, global: ['users'], local: ['jobs'], ...options }),
  )
  const { us, eu, sites, until } = regions
  const folder = stack.use(await tempDir('schema-run-')).path
  for (const [place, site] of sites.entries())
    await site.sql(`alter sequence users_id_seq increment by 16 restart with ${16 + place}`)
  await regions.open(standbys)
  const bank = stack.use(await startBank(regions, [1, 11]))
  await regions.settled(standbys?.length)
  await regions.command(`shard split ${at(10)}`)
  await regions.settled(standbys?.length)
  await until('the transfer', () => regions.command(`range transfer ${at(10)} --to eu`), MOVE_ABORTED)
  await regions.settled(standbys?.length)

  const databases = sites.map(({ database }) => `--database ${database.url()}`).join(' ')
  const command = async (line: string, flags = ''): Promise<Report> => {
    const words = ['schema run shop --json', AMPLE_PAUSE, databases, flags, '--', line].filter(Boolean)
    const { exit, stdout, stderr } = await run(regions.serverOf('ap'), words.join(' '))
    return { ...JSON.parse(stdout || '{}'), exit, stderr }
  }
  let files = 0
  const file = async (text: string, ending: string): Promise<string> => {
    const path = join(folder, `${(files += 1)}.${ending}`)
    await writeFile(path, text)
    return path
  }
  const psqlLine = async (sql: string): Promise<string> =>
    `${join(options.servers[0]?.programs.bin ?? '', 'psql')} -XAtq -v ON_ERROR_STOP=1 -f ${await file(sql, 'sql')}`
  const psql = async (sql: string, flags?: string): Promise<Report> => command(await psqlLine(sql), flags)
  const owned = stack.move()
  return {
    regions,
    bank,
    folder,
    databases,
    file,
    command,
    psqlLine,
    psql,
    /** Runs a script of psql, which must succeed. */
    async migrate(sql: string, flags?: string): Promise<Report> {
      const report = await psql(sql, flags)
      expect(report.exit, report.stderr + JSON.stringify(report)).toBe(0)
      return report
    },
    /** The one value that a query gives in each database. */
    everywhere: (sql: string, some: readonly Site[] = sites): Promise<unknown[]> =>
      Promise.all(some.map(async (site) => Object.values((await site.sql(sql))[0] ?? {})[0])),
    /** Both owners take writes, every stream runs, and `verify` agrees. */
    async sound(): Promise<void> {
      await bank.wrote(us, 2, [1])
      await bank.wrote(eu, 2, [11])
      await regions.settled(standbys?.length)
      expect(await regions.differences()).toEqual([])
      expect(
        options.servers.flatMap((server) => server.logs().match(/copies are in doubt, because (?!%).*/g) ?? []),
      ).toEqual([])
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}
