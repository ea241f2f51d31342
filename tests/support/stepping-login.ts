import { createInterface } from 'node:readline'
import { systemClock } from '@meridian/loop'
import { parseAddress } from '@meridian/postgres'
import { MigrationLogin, splitStatements } from '@meridian/postgres/migrations'
import { errorIn, queryOf } from '../../packages/postgres/src/schema/run/wire.ts'

// A process with a migration login, to be killed: node stepping-login.ts PAUSE_MS SQL URL...
// It prints each step of the commit, and goes on when it has read a line. At the end it prints the outcome.

const [pauseMs, sql = '', ...urls] = process.argv.slice(2)
const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]()
using login = await MigrationLogin.open({
  keyspace: 'shop',
  addresses: urls.map((url) => parseAddress(url)),
  pauseMs: Number(pauseMs),
  chosenKinds: {},
  clock: systemClock,
  note: () => {},
  beforeChanges: (hold) => hold(),
  async onStep(step) {
    process.stdout.write(`${step}\n`)
    await lines.next()
  },
})
const session = await login.session(new Map())
const answer: Buffer[] = []
const statements = splitStatements(sql)
for (const statement of statements) answer.push(...(await session.run(statement, queryOf, statements.length > 1)))
answer.push(...(await session.sync()))
await session.close()
process.stdout.write(`end: ${errorIn(answer)?.message ?? 'ok'}\n`)
process.stdin.destroy()
