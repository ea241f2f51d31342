import { connect, parseAddress } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import type { PgbenchTarget } from '../../postgres/pgbench.ts'

export type Session = Database & Disposable

/** Opens a session on this machine, without TLS and without the settings of Meridian's own connections. */
export async function openSession({ user, port, database, passwordFile }: PgbenchTarget): Promise<Session> {
  const address = {
    ...parseAddress(`postgres://${user}@127.0.0.1:${port}/postgres?sslmode=disable`),
    database,
    passwordFile,
  }
  const settings = { search_path: 'public' }
  // A session with any other name counts as an application, and global writes would wait for its region.
  const applicationName = user === 'app' ? 'bench' : 'meridian bench'
  const db = await connect(address, { plain: true, applicationName, connectTimeoutMs: 60_000, settings })
  return Object.assign(db, { [Symbol.dispose]: () => void db.end().catch(() => {}) })
}
