import { execFile } from 'node:child_process'
import { appendFile, copyFile, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { serverAccount, serverFile } from '@meridian/postgres'
import { TEST_PASSWORD } from '@meridian/postgres/testing'
import type { PostgresServer } from '@meridian/postgres/testing'

/** Runs a program as the account of the server, beside its data folder. */
export const runBeside = (server: PostgresServer, program: string, ...args: string[]) =>
  promisify(execFile)(program === 'cp' ? program : join(server.programs.bin, program), args, {
    ...serverAccount(),
    cwd: dirname(server.dataFolder),
    env: { PATH: process.env['PATH'], PGPASSWORD: TEST_PASSWORD, PGUSER: 'postgres' },
  })

export const login = ({ port }: PostgresServer) => ['-h', '127.0.0.1', '-p', String(port)]

let backups = 0

/**
 * A base backup has no slots. A copy of the stopped server's disk has them, and the open fence too.
 * @returns what kills the server and starts the backup in its place; with a restore point, it recovers up to there
 */
export async function backUp(server: PostgresServer, kind: 'base backup' | 'copy of the disk' = 'base backup') {
  const folder = `${server.dataFolder}-${++backups}`
  if (kind === 'base backup') {
    await runBeside(server, 'pg_basebackup', ...login(server), '-c', 'fast', '--no-sync', '-D', folder)
  } else {
    await server.stop()
    await runBeside(server, 'cp', '-a', server.dataFolder, folder)
    await server.start()
  }
  return async (point?: string) => {
    await server.kill()
    await rename(server.dataFolder, `${folder}-lost`)
    if (point !== undefined) {
      await serverFile(join(folder, 'recovery.signal'), '')
      await appendFile(
        join(folder, 'postgresql.auto.conf'),
        `restore_command = '/bin/cp ${folder}-lost/pg_wal/%f %p'
         recovery_target_name = '${point}'\n recovery_target_action = promote\n hot_standby = off\n`,
      )
    }
    await rename(folder, server.dataFolder)
    await server.start()
  }
}

/** Runs `pg_upgrade` to the same programs. As with newer ones, that gives a new system with a catalog from a dump. */
export async function upgrade(server: PostgresServer) {
  const { dataFolder, programs } = server
  const next = `${dataFolder}-next`
  await server.stop()
  await runBeside(server, 'initdb', '-D', next, '-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--locale=C', '-N')
  await copyFile(join(dataFolder, 'postgresql.conf'), join(next, 'postgresql.conf'))
  await runBeside(server, 'pg_upgrade', '-N', '-b', programs.bin, '-d', dataFolder, '-D', next)
  await copyFile(join(dataFolder, 'pg_hba.conf'), join(next, 'pg_hba.conf'))
  await rm(dataFolder, { recursive: true })
  await rename(next, dataFolder)
  await server.start()
}
