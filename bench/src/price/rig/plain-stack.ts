import { join } from 'node:path'
import { sampleShop } from '@meridian/lab'
import { startPgBouncer } from '../../postgres/pgbouncer.ts'
import { SHOP } from '../../postgres/shop.ts'
import type { Trial } from '../trial.ts'
import { createServer, sparePort, startServer } from './plain-server.ts'
import { openSession } from './sessions.ts'
import { catchUpMs, ORDINARY_ROWS, ORDINARY_SCHEMA } from './workload.ts'
import type { Stack } from './workload.ts'

const POOL_SIZE = 20

/** Starts what Meridian is compared with: the same schema in PostgreSQL behind PgBouncer, with a native subscriber. */
export async function openPlainStack(trial: Trial): Promise<Stack & AsyncDisposable> {
  await using open = new AsyncDisposableStack()
  const openShop = async (index: number) => {
    const server = open.use(await createServer(join(trial.folder, `plain-${index}`), sparePort(trial, index)))
    const { pid } = open.use(await startServer(trial, server))
    using admin = await openSession(server.superuser)
    await admin.query(`create database ${SHOP}`)
    const db = open.use(await openSession({ ...server.superuser, database: SHOP }))
    // Both servers begin with the same rows, so the subscription needs no initial copy.
    await sampleShop().create(db, 0)
    await db.query(`create role app login password '${server.password}'; ${ORDINARY_SCHEMA}; ${ORDINARY_ROWS}`)
    return { ...server, pid, db }
  }
  const [source, target] = [await openShop(0), await openShop(1)]
  await source.db.query('grant all on accounts, payments to app; create publication plain for all tables')
  await target.db.query(`create subscription plain
    connection 'host=127.0.0.1 port=${source.superuser.port} user=postgres password=${source.password} dbname=${SHOP}'
    publication plain with (copy_data = false)`)
  const app = { ...source.superuser, user: 'app', database: SHOP, port: sparePort(trial, 2) }
  const pgbouncer = open.use(await startPgBouncer(source.superuser, app.port, POOL_SIZE, undefined, 'transaction'))
  const stack = {
    roots: [source.pid, target.pid, Number(pgbouncer.pid)],
    app,
    publisher: source.db,
    subscriber: target.db,
  }
  await catchUpMs(trial, stack)
  return Object.assign(open.move(), stack)
}
