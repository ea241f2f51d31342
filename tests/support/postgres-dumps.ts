import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { HOME } from '@meridian/cli'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import type { PostgresServer } from '@meridian/postgres/testing'

/** Runs a shell script with the programs of a server, as its superuser, beside its data folder. It stops at the first failure. */
export async function shell({ programs, port, dataFolder }: PostgresServer, script: string): Promise<string> {
  const login = { PGHOST: '127.0.0.1', PGPORT: String(port), PGUSER: 'postgres', PGPASSWORD: TEST_PASSWORD }
  const { stdout } = await promisify(execFile)('bash', ['-e', '-o', 'pipefail', '-c', script], {
    cwd: dirname(dataFolder),
    env: { ...login, PATH: `${programs.bin}:${process.env['PATH']}` },
    maxBuffer: 2 ** 26,
  })
  return stdout
}

/** The scripts of the manual that restore `shop.dump` or `shop.sql` into the database `shop`. */
export async function restoreScripts(): Promise<Record<'oldArchive' | 'oldPlain' | 'unchecked', string>> {
  const page = await readFile(join(HOME, 'docs/postgres/restore.md'), 'utf8')
  const [section = ''] = /^## Restore a dump$.*?^## /ms.exec(page) ?? []
  const [oldArchive, oldPlain, unchecked] = [...section.matchAll(/```sh\n(.*?)```/gs)].map(([, script]) => script)
  if (!oldArchive || !oldPlain || !unchecked) throw new Error('the section "Restore a dump" must have three scripts')
  return { oldArchive, oldPlain, unchecked }
}

/**
 * The lines of a dump in sorted order, which are equal for databases with the same definitions, privileges and rows.
 *
 * @param command prints the dump as SQL
 */
export async function dumpedLines(server: PostgresServer, command: string): Promise<string[]> {
  const lines = (await shell(server, command)).split('\n')
  // A restore flattens nested conditions, which changes their parentheses.
  return lines
    .filter((line) => !/^(--|\\(un)?restrict|$)/.test(line))
    .map((line) => line.replaceAll(/[()]/g, ''))
    .toSorted()
}
