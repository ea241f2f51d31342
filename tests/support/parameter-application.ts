import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect } from '@meridian/client'
import type { ConnectOptions, ParameterValues } from '@meridian/client'

export interface Application extends AsyncDisposable {
  /** What its `apply` was given, in order. */
  applied(): ParameterValues[]
  /** What it wrote to stderr. */
  errors(): string
  /** With SIGTERM it closes its client. */
  end(signal: 'SIGTERM' | 'SIGKILL'): Promise<void>
}

/**
 * A process that follows the set `checkout`. It refuses a `poolSize` that is no number, and uses at most 50. The key `fault`
 * makes it fail in `apply` or in `health`, or `die`.
 */
export function startApplication(name: string, options: ConnectOptions): Application {
  const child = spawn(process.execPath, [import.meta.filename, name, JSON.stringify(options)])
  const closed = once(child, 'close')
  let [out, err] = ['', '']
  child.stdout.on('data', (chunk) => (out += String(chunk)))
  child.stderr.on('data', (chunk) => (err += String(chunk)))
  const end: Application['end'] = async (signal) => void (child.kill(signal), await closed)
  return {
    applied: () => (out.match(/.*\n/g) ?? []).map((line) => JSON.parse(line) as ParameterValues),
    errors: () => err,
    end,
    [Symbol.asyncDispose]: () => end('SIGKILL'),
  }
}

if (process.argv[1] === import.meta.filename) {
  const [name, options = ''] = process.argv.slice(2)
  const client = await connect(JSON.parse(options) as ConnectOptions)
  process.once('SIGTERM', () => void client.close())
  let present: ParameterValues = {}
  await client.watchParameters('checkout', {
    process: name,
    check({ poolSize = '10' }) {
      if (!/^\d+$/.test(poolSize)) throw new Error('poolSize must be a number')
    },
    apply(values) {
      if (values['fault'] === 'apply') throw new Error('the pool did not open')
      if (values['fault'] === 'die') process.kill(process.pid, 'SIGKILL')
      present = values
      process.stdout.write(`${JSON.stringify(values)}\n`)
    },
    health() {
      if (present['fault'] === 'health') throw new Error('too many requests fail')
    },
    inForce: () => ({ poolSize: String(Math.min(50, Number(present['poolSize']))) }),
  })
}
