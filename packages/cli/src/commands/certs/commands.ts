import { isIPv6 } from 'node:net'
import { join } from 'node:path'
import { clientName, MeridianError, parseDuration } from '@meridian/topology'
import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { CERTS, REGIONS } from '../../paths.ts'
import { contextOf } from '../../program/program.ts'
import { addKeeperCommands } from './keeper-commands.ts'
import { showIssued } from './print-issued.ts'
import { addCertsProxy } from './proxy.ts'
import { addRootCommands } from './root.ts'
import { addCertsStatus } from './status.ts'

interface Options {
  readonly dir: string
  readonly topology: string
  readonly host?: string
  readonly feed?: boolean
  readonly client?: string
  readonly address?: readonly string[]
  readonly life: string
  readonly all?: boolean
}

/** The certificates with which processes prove to each other who they are. */
export function addCertsCommand(program: Command): void {
  const certs = program
    .command('certs')
    .summary('Create, renew and check TLS certificates.')
    .description(
      'Creates, renews and checks the certificates with which processes prove to each other who they are. On machines that have enrolled, they renew by themselves.',
    )
  withExamples(certs, 'meridian certs init', 'meridian certs issue us-east', 'meridian certs status')
  addInit(certs)
  addIssue(certs)
  addRotate(certs)
  addKeeperCommands(certs)
  addRootCommands(certs)
  addCertsProxy(certs)
  addCertsStatus(certs)
}

function addInit(certs: Command): void {
  const command = inFolder(certs.command('init'))
    .summary('Create the root, and an authority for each tier of each region.')
    .description(
      'Creates the root CA of the cluster, and for each region an authority for its voter of the global tier and one for all ' +
        'else. Creates only what is missing, and replaces authorities that are damaged or past the first of their two years. Afterwards ' +
        'keep root.key offline: it is needed only for the next region, or the next authority.',
    )
    .option('--topology <file>', 'the topology file', join(REGIONS, 'topology.yaml'))
    .action(async (options: Options, self: Command) => {
      const { terminal } = contextOf(self)
      const { loadTopology } = await import('@meridian/deploy')
      const { initCerts } = await import('@meridian/deploy/certs')
      const written = await initCerts(options.dir, await loadTopology(options.topology), Date.now())
      terminal.show(
        () => ({ folder: options.dir, written }),
        () => (written.length === 0 ? ['nothing is missing'] : written),
      )
      if (written.length > 0) terminal.note(`now move ${join(options.dir, 'root.key')} to a place that is offline`)
    })
  withExamples(command, 'meridian certs init', 'meridian certs init --dir /mnt/stick/certs')
}

function addIssue(certs: Command): void {
  const command = inFolder(certs.command('issue'))
    .summary('Issue a certificate for each process of a region.')
    .description(
      'Issues a certificate for each process of a region, or of all regions, with the names and addresses of the topology ' +
        'file. Each gets a folder with ca.crt, tls.crt and tls.key below issued/. With --client, issues one for a person or ' +
        'an application that connects to the region.',
    )
    .argument('[region]', 'the region; default: all')
    .option('--host <name>', 'only one of its hosts')
    .option('--client <name>', 'a certificate for this client instead')
    .option('--feed', 'with --client: it may follow the map at NATS, as applications and routers do')
    .option('--address <host...>', 'with --client: where it serves others, as `meridian router` does')
    .option('--life <duration>', 'how long they are valid', '168h')
    .option('--topology <file>', 'the topology file', join(REGIONS, 'topology.yaml'))
    .action(async (region: string | undefined, options: Options, self: Command) => {
      const context = contextOf(self)
      const { loadTopology, regionFolderName, regionOf } = await import('@meridian/deploy')
      const { issueCerts, issueClient } = await import('@meridian/deploy/certs')
      checkIssueOptions(region, options)
      const topology = await loadTopology(options.topology)
      const lifeMs = parseDuration(options.life) ?? 0
      if (lifeMs < 1000) {
        throw new MeridianError(
          'INVALID_ARGUMENT',
          `--life ${options.life}: write a duration of at least 1s, such as 24h or 168h`,
        )
      }
      const life = { nowMs: Date.now(), lifeMs }
      if (options.client !== undefined) {
        const { id, witness } = regionOf(topology, region ?? topology.regions.find((each) => !each.witness)?.id ?? '')
        if (witness)
          throw new MeridianError('INVALID_ARGUMENT', `${id} is a witness and has no clients: name another region`)
        const subject = {
          region: id,
          name: clientName(options.client),
          hosts: options.address ?? [],
          feed: options.feed,
        }
        await showIssued(context, [await issueClient(options.dir, topology, subject, life)])
        return
      }
      const machines = region === undefined ? undefined : regionFolderName(region, options.host)
      await showIssued(context, await issueCerts(options.dir, topology, machines, life))
    })
  withExamples(command, 'meridian certs issue us-east --life 24h', 'meridian certs issue us-east --client prometheus')
}

function addRotate(certs: Command): void {
  const command = inFolder(certs.command('rotate'))
    .summary('Renew certificates that are past half of their life.')
    .description(
      'Replaces issued certificates that are past half of their life, by ones with the same names and the same length of ' +
        'life. Run it from a timer, several times in half a life, and copy the files to their machines. If one cannot be ' +
        'renewed, it renews the others and then fails.',
    )
    .option('--all', 'also those in the first half of their life')
    .action(async (options: Options, self: Command) => {
      const { rotateCerts } = await import('@meridian/deploy/certs')
      await showIssued(contextOf(self), await rotateCerts(options.dir, Date.now(), options.all ?? false))
    })
  withExamples(command, 'meridian certs rotate', 'meridian certs rotate --all')
}

const inFolder = (command: Command): Command => command.option('--dir <dir>', 'folder of the authorities', CERTS)

/** @throws MeridianError INVALID_ARGUMENT for an option that would have no effect, or an address that no caller would match */
function checkIssueOptions(region: string | undefined, { client, host, feed, address }: Options): void {
  const refuse = (text: string): never => {
    throw new MeridianError('INVALID_ARGUMENT', text)
  }
  if (client === undefined && (feed !== undefined || address !== undefined))
    refuse('--feed and --address need --client')
  if (host !== undefined && client !== undefined) refuse('--host is not for a client: use --address')
  if (host !== undefined && region === undefined) refuse('--host needs the region of the host')
  for (const each of address ?? []) {
    if (/^(\*\.)?[\w.-]{1,253}$/.test(each) || (isIPv6(each) && !each.includes('%'))) continue
    refuse(`--address ${JSON.stringify(each)}: write a DNS name or an IP address, without a port`)
  }
}
