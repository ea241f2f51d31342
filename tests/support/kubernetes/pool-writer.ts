// An application with a pool that connects again, and without retries. It prints a line of JSON for each insert, until nobody
// reads them. Arguments: host, CA file, tenant. The password is in PGPASSWORD.
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import pg from 'pg'

const [host, ca = '', tenant = ''] = process.argv.slice(2)
const pool = new pg.Pool({
  host,
  user: 'app',
  database: 'shop',
  ssl: { ca: readFileSync(ca, 'utf8') },
  options: `-c meridian.key=${tenant}`,
  connectionTimeoutMillis: 10_000,
  query_timeout: 30_000,
}).on('error', () => {})
process.stdout.on('error', () => process.exit(0))

for (; ; await delay(100)) {
  const entry = randomUUID()
  const failure = await pool
    .query('insert into orders (organization_id, entry) values ($1, $2)', [tenant, entry])
    .then(() => undefined, String)
  process.stdout.write(`${JSON.stringify({ entry, failure, atMs: Date.now() })}\n`)
}
