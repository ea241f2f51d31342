// `meridian console` opens the web console, which the region servers serve. A browser lacks the command's certificate, so the
// command runs a relay on 127.0.0.1 that passes the browser's requests on. A `Place` is a list of servers, and how to dial
// them.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { connectAt } from '../../connection/connection.ts'
import { startRelay } from './relay.ts'
import { ApiServer } from './servers.ts'
import type { Place } from '../../connection/place.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { reachablePlaces } from '../../connection/reachable-places.ts'
import { wholeNumber } from '../../input/whole-number.ts'

interface ConsoleOptions {
  readonly port: string
  readonly open: boolean
}

export function addConsole(program: Command): void {
  const command = program
    .command('console')
    .summary('Open the web console.')
    .description(
      'Opens the console in your browser, with the identity of this command, until interrupted. It listens on loopback and ' +
        'prints a link that counts once. If its server is lost or cut off, it goes on with another one, in any region.',
    )
    .option('--port <port>', 'the port on 127.0.0.1; 0 takes a free one', '0')
    .option('--no-open', 'only print the link')
    .action(async (options: ConsoleOptions, self: Command) => openConsole(contextOf(self), options))
  withExamples(command, 'meridian console', 'meridian console --region eu-west --no-open --port 8080')
}

async function openConsole(context: CommandContext, options: ConsoleOptions): Promise<void> {
  const { terminal, signal } = context
  const port = wholeNumber('--port', options.port, 0, 65_535)
  const places = await reachablePlaces(context)
  // If the user has named servers, add the cluster's other ones, so that the console survives the loss of the named ones.
  const all = context.options.servers.length > 0 ? [places[0], await othersOf(context, places[0])] : places
  let isFirst = true
  await using _ = await startRelay({
    servers: all.flatMap(({ servers, dialling }) =>
      servers.map((server) => new ApiServer(server, dialling, context.clock)),
    ),
    port,
    clock: context.clock,
    signal,
    // A link admits one browser. The relay makes a new one whenever one was used.
    onLink: (url) => {
      if (terminal.json) terminal.documentLine({ url })
      else terminal.print(isFirst ? `the console, until Ctrl-C: ${url}` : `for another browser: ${url}`)
      if (isFirst && options.open && !terminal.json) openBrowser(url)
      isFirst = false
    },
    onServer: (address) => terminal.note(`going on with the server at ${address}`),
  })
  if (!signal.aborted) await once(signal, 'abort')
  signal.throwIfAborted()
}

/** Asks the servers of `place` for the addresses of all other servers of the cluster. */
async function othersOf(context: CommandContext, place: Place): Promise<Place> {
  // `need: 'regions'` waits briefly for the map, the cluster's routing information, which lists each region's servers.
  await using connection = await connectAt(context, place, { need: 'regions' })
  const known = [...connection.client.router.map.global.regions.values()].flatMap(({ servers }) => servers)
  return { ...place, servers: known.filter((server) => !place.servers.includes(server)) }
}

/** Opens the link if there is a desktop. A failure needs no message, because the link is printed too. */
function openBrowser(url: string): void {
  const hasDesktop = Boolean(process.env['DISPLAY'] ?? process.env['WAYLAND_DISPLAY'])
  if (!hasDesktop || !process.stdout.isTTY) return
  spawn('xdg-open', [url], { stdio: 'ignore', detached: true })
    .on('error', () => {})
    .unref()
}
