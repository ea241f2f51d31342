import { join } from 'node:path'
import { freeBasePort, tempDir } from '../../packages/testkit/src/index.ts'
import { commandFields } from './json-fields.ts'
import { whileUp } from './lab-of.ts'

/** In this order, on the sample shop. `$` stands for the folder of examples. */
const COMMANDS = `
postgres verify shop
postgres check shop
postgres install shop --dry-run
postgres rejoin shop --dry-run
schema baseline shop
schema plan shop $/migrations
schema apply shop $/migrations --to 1 --soak 1s
schema status shop
schema history shop
schema show shop
schema diff shop 0 1
rollout list
tenant move shop/42 --to eu-west --dry-run
tenant move shop/42 --to eu-west
tenant restrict shop/42 --to eu-west,us-east --dry-run
tenant list shop
tenant show shop/42
home show shop
residency report
outage list`

/** The JSON of the commands that need PostgreSQL, in a lab of the checkout `home`. */
export async function postgresFields(home: string): Promise<string[]> {
  await using folder = await tempDir('release-')
  const flags = ['--postgres', '--base-port', String(await freeBasePort())]
  return await whileUp(home, folder.path, flags, (run) => commandFields(run, join(home, 'examples'), COMMANDS))
}
