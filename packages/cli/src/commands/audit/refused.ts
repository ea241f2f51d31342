import type { Command } from 'commander'
import { EXIT_CODES, RefusalServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { counted, isMeridianError, MeridianError, nodeId } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { SINCE, sinceMs } from './logs.ts'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import type { Connection } from '../../connection/connection.ts'
import { refusedJson, refusedLines } from './print-refused.ts'
import type { RefusingProcess } from './print-refused.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'

interface RefusedOptions {
  readonly node?: NodeId
  readonly since?: number
}

export function addRefused(group: Command): void {
  const command = group
    .command('refused')
    .summary('Show the calls that were refused lately.')
    .description(
      'Shows the calls, by gRPC or HTTP, that the region servers refused for who made them or for their rate, the oldest ' +
        'first. Each process keeps its last 1,000 records until it ends. Exits with 6 when one gives no answer.',
    )
    .option('--node <id>', 'ask this data node instead of the servers', nodeId)
    .option(SINCE, 'only calls of this time, such as 2d or 30m', sinceMs)
    .action(async (options: RefusedOptions, self: Command) => showRefused(contextOf(self), options))
  withExamples(command, 'meridian audit refused --since 1h', 'meridian audit refused --node eu-west-n1 --json')
}

async function showRefused(context: CommandContext, { node, since }: RefusedOptions): Promise<void> {
  const { terminal, options, signal } = context
  await using connection = await connect(context, { need: node === undefined ? 'regions' : 'map' })
  const silent: string[] = []
  const ask = async (process: RefusingProcess) => {
    const service = clientOf(RefusalServiceDefinition, connection.client.calls.pool.channel(process.address))
    try {
      return [{ process, ...(await service.listRefusedCalls({}, { timeoutMs: options.timeoutMs, signal })) }]
    } catch (error) {
      signal.throwIfAborted()
      if (!isMeridianError(error) || error.code === 'FORBIDDEN') throw error
      terminal.note(`no list from ${process.address} in ${process.region}: ${error.message}`)
      silent.push(process.address)
      return []
    }
  }
  const answers = (await Promise.all(processesOf(connection, node).map(ask))).flat()
  const fromMs = since === undefined ? 0 : context.now().getTime() - since
  const calls = answers
    .flatMap((answer) => answer.calls.toReversed().map((call) => ({ ...answer.process, ...call })))
    .filter(({ wallMs }) => wallMs >= fromMs)
    .toSorted((a, b) => Number(a.wallMs - b.wallMs))
    .map(refusedJson)
  const dropped = answers.reduce((sum, answer) => sum + Number(answer.dropped), 0)
  terminal.show(
    () => ({ calls, dropped, silent: silent.toSorted() }),
    () => refusedLines(calls, terminal.layout),
  )
  if (dropped > 0) terminal.note(`${counted(dropped, 'more call')} came too fast to be recorded`)
  if (silent.length > 0) context.exitWith(EXIT_CODES.findings)
}

function processesOf({ client, place }: Connection, node: NodeId | undefined): RefusingProcess[] {
  const { map } = client.router
  const regions = [...map.global.regions.values()]
  if (regions.length === 0)
    throw new MeridianError('UNAVAILABLE', `the regions are not known: no map arrived from ${place.label}`)
  if (node === undefined)
    return regions.flatMap(({ region, servers }) => servers.map((address) => ({ region, address })))
  const found = regions.flatMap(({ region }) => map.region(region).nodes.get(node) ?? [])
  if (found.length === 0) throw new MeridianError('NODE_UNKNOWN', `no node ${node} is known; see: meridian node list`)
  return found.map(({ region, address }) => ({ region, address }))
}
