import { execFileSync } from 'node:child_process'
import { existsSync, globSync, realpathSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { MeridianError } from '@meridian/topology'

// Finds the PostgreSQL server programs on this machine, so that tests and local trial clusters can start their own servers.

/** An installed PostgreSQL. */
export interface PostgresPrograms {
  /** The folder of `postgres`, `initdb` and `psql`. */
  readonly bin: string
  readonly major: number
}

export const MAJOR_MIN = 15
/** Where the packages of Debian, Red Hat and Homebrew install the programs. None of these folders is on PATH. */
const USUAL = ['/usr/lib/postgresql/*/bin', '/usr/pgsql-*/bin', '/opt/homebrew/opt/postgresql@*/bin']

/**
 * One PostgreSQL of each major version, the latest first. `MERIDIAN_POSTGRES` lists folders, as PATH does. Without it,
 * they are looked for on PATH and in the usual places.
 *
 * @throws MeridianError TOOL_MISSING if there is none of version 15 or later.
 */
export function findPostgres(): [PostgresPrograms, ...PostgresPrograms[]] {
  const chosen = process.env['MERIDIAN_POSTGRES']
  const folders = chosen
    ? chosen.split(delimiter)
    : [...(process.env['PATH'] ?? '').split(delimiter), ...globSync(USUAL)]
  const [latest, ...older] = folders
    .flatMap(programsIn)
    .filter(({ major }, index, all) => major >= MAJOR_MIN && all.findIndex((each) => each.major === major) === index)
    .toSorted((a, b) => b.major - a.major)
  if (latest !== undefined) return [latest, ...older]
  throw new MeridianError(
    'TOOL_MISSING',
    `no PostgreSQL ${MAJOR_MIN} or later ${chosen ? `in MERIDIAN_POSTGRES=${chosen}` : 'is installed'}. ` +
      'Install it, or set MERIDIAN_POSTGRES to the folder of initdb',
  )
}

function programsIn(folder: string): PostgresPrograms[] {
  if (folder === '' || !existsSync(join(folder, 'initdb'))) return []
  const bin = dirname(realpathSync(join(folder, 'initdb')))
  try {
    const version = execFileSync(join(bin, 'postgres'), ['--version'], { encoding: 'utf8', stdio: 'pipe' })
    return [{ bin, major: Number(/\d+/.exec(version)?.[0]) }]
  } catch {
    // The server program lacks a library, or only the client is installed.
    return []
  }
}

/** PostgreSQL refuses to run as root. Root starts it with these ids, those of `nobody`. */
export function serverAccount(): { uid: number; gid: number } | undefined {
  return process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : undefined
}
