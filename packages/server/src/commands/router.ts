import { hostname } from 'node:os'
import nodeTls from 'node:tls'
import type { Command } from 'commander'
import { contextOf, findPlaces, wholeNumber, withExamples } from '@meridian/cli'
import { aborted } from '@meridian/loop'
import { isAddress, MeridianError } from '@meridian/topology'

interface Given {
  readonly listen: string
  readonly grpc?: string
  readonly name?: string
  readonly insecure?: boolean
  readonly id?: string
  readonly mapFile?: string
  readonly callsPerSecond?: string
  readonly logLevel: string
}

/** Below the ports of regions. */
const LISTEN_DEFAULT = '127.0.0.1:23900'

export function addRouterCommand(program: Command): void {
  const command = program
    .command('router')
    .summary('Answer look-ups of keys over HTTP, for clients in any language.')
    .description(
      'Keeps the map in memory and answers over HTTP which node leads a key, at which address and with which token. For ' +
        'clients that are not TypeScript: run one beside each. In a cluster with TLS its clients need the permission map:read, and it needs the role router. Runs ' +
        'until SIGTERM. docs/building/http-api.md explains the requests.',
    )
    .option('--listen <host:port>', 'where it listens', LISTEN_DEFAULT)
    .option('--grpc <host:port>', 'also answer over gRPC, there')
    .option('--name <host>', 'host name by which clients call it; default: the host of --listen')
    .option('--insecure', 'answer in plain text, also in a cluster with TLS')
    .option('--id <id>', 'its name in status and metrics; default: router-HOSTNAME-PORT')
    .option('--map-file <file>', 'keep the last map there, and answer from it until the present one has arrived')
    .option('--calls-per-second <n>', 'limit for each caller with a certificate, 1 to 1000000; default: 20000')
    .option('--log-level <level>', 'debug, info, warn or error', 'info')
    .action(async (_: unknown, self: Command) => {
      const given = self.opts<Given>()
      const { listen, grpc } = given
      for (const [option, address] of Object.entries({ listen, grpc: grpc ?? listen }))
        if (!isAddress(address))
          throw new MeridianError('INVALID_ARGUMENT', `--${option} ${JSON.stringify(address)} is not HOST:PORT`)
      const rate = given.callsPerSecond
      const callsPerSecond = rate === undefined ? rate : wholeNumber('--calls-per-second', rate, 1, 1_000_000)
      const { options, signal } = contextOf(self)
      const [place] = await findPlaces(options)
      const { splitHostPort } = await import('@meridian/deploy')
      const { logLevel, openLog } = await import('../log.ts')
      const { startRouterProcess } = await import('../router-process.ts')
      const { host, port } = splitHostPort(listen)
      const id = given.id ?? `router-${hostname().slice(0, 48)}-${port}`
      const log = openLog(logLevel(given.logLevel), { service: 'meridian-router', region: place.label, id })
      const { name: ownName = host, insecure = false, mapFile } = given
      // For all connections of this process. grpc-js has no setting for it.
      nodeTls.DEFAULT_MIN_VERSION = 'TLSv1.3'
      const running = await startRouterProcess({
        place,
        listen,
        grpc,
        ownName,
        insecure,
        id,
        mapFile,
        callsPerSecond,
        log,
      })
      await aborted(signal)
      log.info({}, 'draining')
      await running[Symbol.asyncDispose]()
      log.info({}, 'stopped')
    })
  withExamples(
    command,
    'meridian router --region eu-west',
    'meridian router --server 10.1.0.5:24120 --nats nats://10.1.0.5:24102',
  )
}
