import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { chmod, mkdir, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { findPostgres, parseAddress, serverCommand, withDatabase } from '../../packages/postgres/src/index.ts'
import type { PostgresPrograms } from '../../packages/postgres/src/index.ts'
import { serverProcess, waitFor } from '../../packages/testkit/src/index.ts'

// The PostgreSQL servers of stored clusters. The folder of each has the data directory `data`.

/** Arguments of `tar` that leave out the programs of {@link withSmallSegments}, and the files that PostgreSQL makes again. */
export const WITHOUT_CACHES = ['./bin', 'pg_internal.init', 'postmaster.opts', 'pg_dynshmem/*'].map(
  (name) => `--exclude=${name}`,
)

/** PostgreSQL with WAL segments of 1 MB, so that the WAL of `initdb` is not stored. */
export async function withSmallSegments(folder: string): Promise<PostgresPrograms> {
  const [{ bin, major }, small] = [findPostgres()[0], join(folder, 'bin')]
  await mkdir(small)
  await chmod(folder, 0o755)
  await symlink(join(bin, 'postgres'), join(small, 'postgres'))
  await writeFile(join(small, 'initdb'), `#!/bin/sh\nexec '${bin}/initdb' --wal-segsize=1 "$@"\n`, { mode: 0o755 })
  return { bin: small, major }
}

/** Only the major version that has created a data directory can open it. */
export function programsOf(folder: string): PostgresPrograms {
  const major = Number(readFileSync(join(folder, 'data/PG_VERSION'), 'utf8'))
  const programs = findPostgres().find((each) => each.major === major)
  if (programs === undefined)
    throw new Error(`the stored databases need PostgreSQL ${major}: add it to MERIDIAN_POSTGRES`)
  return programs
}

/** Runs statements in the database of this URL, by default as the application's role. @returns the rows of the last one */
export const sqlAt = <Row>(url: string, text: string, user = 'app'): Promise<Row[]> =>
  withDatabase({ ...parseAddress(url), user }, async (db) => {
    await db.query('set search_path = public')
    return [await db.query(text)].flat().at(-1)?.rows as Row[]
  })

export interface StoredServer extends AsyncDisposable {
  readonly port: string
  /** Of the database `shop`, with this role. */
  url(role: string): string
}

/** Starts a server without Meridian's processes. Disposal is a fast shutdown. */
export async function startStoredServer(folder: string, passwordFile: string): Promise<StoredServer> {
  const { command, args, cwd, account } = serverCommand(join(programsOf(folder).bin, 'postgres'), folder)
  if (account) execFileSync('chown', ['-R', `${account.uid}:${account.gid}`, folder])
  const port = /^port = '(\d+)'/m.exec(readFileSync(join(folder, 'data/postgresql.conf'), 'utf8'))?.[1] ?? ''
  const url = (role: string): string => `postgres://${role}@127.0.0.1:${port}/shop?password_file=${passwordFile}`
  const child = serverProcess('postgres', command, args, cwd, {}, account)
  child.spawn()
  const answers = (): Promise<unknown> => sqlAt(url('postgres').replace('/shop?', '/postgres?'), 'select', 'postgres')
  await waitFor('PostgreSQL answers', answers, { diagnose: child.logs })
  return {
    port,
    url,
    async [Symbol.asyncDispose]() {
      if (child.running) process.kill(child.pid, 'SIGINT')
      await waitFor('PostgreSQL has ended', () => !child.running, { diagnose: child.logs })
    },
  }
}
