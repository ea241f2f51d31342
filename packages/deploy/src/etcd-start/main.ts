/**
 * `node main.ts ETCD`: what systemd, Compose and Kubernetes run for an etcd member. Finds out how the member has to start, as
 * `region up` does, and then becomes the program ETCD. Its variables are those of the environment.
 */
import { memberVariables } from '../etcd-start.ts'

const [, , etcd = 'etcd'] = process.argv
const given = Object.fromEntries(
  Object.entries(process.env).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
)
const say = (why: string): void => void process.stderr.write(`waiting: ${why}\n`)
// The first process of a container ignores a signal that it does not handle.
process.once('SIGTERM', () => process.exit(0))
const variables = await memberVariables(given, given['ETCD_DATA_DIR'] ?? '', say)
process.execve?.(etcd, [etcd], variables)
