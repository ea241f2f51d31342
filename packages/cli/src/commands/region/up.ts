import { join } from 'node:path'
import { aborted } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import type { Command } from 'commander'
import { regionData, REGIONS, STATE } from '../../paths.ts'
import { contextOf } from '../../program/program.ts'
import { namedMachine, readMachine } from '../cluster/this-machine.ts'
import { regionBinaries } from './binaries.ts'
import { progressLine } from './progress-line.ts'

interface Options {
  readonly regions: string
  readonly host?: string
  readonly data?: string
  readonly respawn?: boolean
}

/** @param main the program that runs servers and nodes */
export function addRegionUp(region: Command, main: string): void {
  region
    .command('up')
    .summary('Run all processes of one region on this machine.')
    .description(
      "Runs a region's etcd members, NATS, servers and nodes on this machine until you stop it. With --host, runs what " +
        'the topology file says for that host of the region. After init or join, it needs no argument, follows the ' +
        "cluster's topology, and renews the certificates. Its processes then keep running if it is killed, and its next run adopts them.",
    )
    .argument('[id]', 'the region')
    .option('--host <name>', 'which of its hosts this machine is, if the region has several')
    .option('--regions <dir>', 'folder that has the region folders', REGIONS)
    .option('--respawn', 'start again after a crash; for a machine without a service manager')
    .addHelpText(
      'after',
      '\nData goes to --data; the default is .meridian/regions/<id> in the checkout, or <id>/<host> there.\n\nExample:\n  meridian region up us-east --data /srv/meridian/us-east',
    )
    .action((id: string | undefined, _: unknown, command: Command) =>
      runRegion(id, command.optsWithGlobals<Options>(), main, contextOf(command).signal),
    )
}

async function runRegion(id: string | undefined, options: Options, main: string, signal: AbortSignal): Promise<void> {
  const machine = namedMachine(id, options.host)
  const { region, host } = machine
  const [
    { loadTopology, regionUp, respawnAfterCrash },
    { isKept, keepCertificates, renewMachine },
    { openTopologySource },
  ] = await Promise.all([
    import('@meridian/deploy'),
    import('@meridian/deploy/certs'),
    import('../topology/topology-source.ts'),
  ])
  using _ = options.respawn === true ? respawnAfterCrash() : undefined
  const started = performance.now()
  const say = (text: string): void =>
    void process.stdout.write(`${((performance.now() - started) / 1000).toFixed(1).padStart(6)} s  ${text}\n`)

  const topologyFile = join(options.regions, 'topology.yaml')
  const topology = () => loadTopology(topologyFile)
  // The keeper comes first: after a long stop, other machines need it for their certificates.
  await using keeper = isKept(STATE)
    ? await keepCertificates({ state: STATE, machine, topology, topologyFile, tell: say })
    : undefined
  if (keeper !== undefined) {
    // The certificates that are there may do. If not, the start says so.
    await topology()
      .then((present) => renewMachine(STATE, present, machine, signal, say))
      .catch((error: unknown) => say(`warning: ${messageOf(error)}`))
  }
  const running = await regionUp({
    regionsDir: options.regions,
    ...machine,
    dataDir: options.data ?? regionData(region, host),
    binaries: regionBinaries(main),
    survivesCrashes: readMachine() !== undefined,
    openTopologySource,
    signal,
    onProgress: (progress) => {
      const line = progressLine(progress)
      if (line !== undefined) say(line)
    },
  })
  // An interrupt also ends the wait for proxies that are not ready.
  if (!signal.aborted) say(`${host === undefined ? '' : `host ${host} of `}region ${region} is up; Ctrl-C stops it`)
  await aborted(signal)
  say('stopping')
  await running.stop()
  say('stopped')
}
