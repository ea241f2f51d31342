import type { ProcessSpec } from '@meridian/deploy'

/** Its arguments are the port, and the host to which it leads. */
const PROGRAM = `
const net = require('node:net')
const [port, host] = process.argv.slice(1)
const options = { noDelay: true, allowHalfOpen: true }
net.createServer(options, (client) => {
  const server = net.connect({ ...options, host, port, localAddress: '127.0.0.1' })
  for (const [from, to] of [[client, server], [server, client]]) from.on('error', () => to.destroy()).pipe(to)
}).listen(Number(port), '127.0.0.1')`

/**
 * A process that passes the connections of `127.0.0.1:port` on to the same port of `host`. The lab's own process would delay
 * them, because it also runs the workload of a drill.
 */
export function relaySpec(
  { name, env, logFile, cwd }: Pick<ProcessSpec, 'name' | 'env' | 'logFile' | 'cwd'>,
  port: number,
  host: string,
): Omit<ProcessSpec, 'ready'> {
  return { name, env, logFile, cwd, command: process.execPath, args: ['--eval', PROGRAM, String(port), host] }
}
