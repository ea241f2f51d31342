import { isIPv6 } from 'node:net'
import { dirname, join } from 'node:path'
import type { Issued } from '@meridian/deploy/certs'
import { counted, clientName, MeridianError } from '@meridian/topology'
import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { CERTS, REGIONS } from '../../paths.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { asStateOwner } from '../cluster/this-machine.ts'
import { addKeeperCommands } from './keeper-commands.ts'
import { addCertsStatus } from './status.ts'

const ROOT_STEPS = [
  {
    name: 'add',
    step: 'addRoot',
    summary: 'Create the next root, and add it to every ca.crt.',
    whenKept: 'after a minute, restart the etcd members one by one. Then run "meridian certs root switch"',
    next:
      'copy the files, and restart the etcd members one by one. Only when "meridian certs status REGION" passes on every ' +
      'machine, run "meridian certs root switch"',
  },
  {
    name: 'switch',
    step: 'switchRoot',
    summary: 'Issue all authorities and certificates under the next root.',
    whenKept: 'copy issued/clients to its users. After a minute, run "meridian certs root retire"',
    next:
      'move root.key to a place that is offline, and copy the files. Only when "meridian certs status REGION" passes on ' +
      'every machine, run "meridian certs root retire"',
  },
  {
    name: 'retire',
    step: 'retireRoot',
    summary: 'Take the previous root out of every ca.crt.',
    whenKept:
      'after a minute, restart the etcd members one by one. Keep retired-roots.pem for "meridian audit verify --ca"',
    next:
      'copy the files, and restart the etcd members one by one. Keep retired-roots.pem: "meridian audit verify --ca" ' +
      'needs it for older checkpoints',
  },
] as const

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
  addRoot(certs)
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
      const { loadTopology, parseDuration, regionFolderName, regionOf } = await import('@meridian/deploy')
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
        await show(context, [await issueClient(options.dir, topology, subject, life)])
        return
      }
      const machines = region === undefined ? undefined : regionFolderName(region, options.host)
      await show(context, await issueCerts(options.dir, topology, machines, life))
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
      await show(contextOf(self), await rotateCerts(options.dir, Date.now(), options.all ?? false))
    })
  withExamples(command, 'meridian certs rotate', 'meridian certs rotate --all')
}

function addRoot(certs: Command): void {
  const root = certs
    .command('root')
    .summary('Replace the root CA while the cluster runs.')
    .description(
      'Replaces the root CA in three steps: add, switch, retire. After each step, copy the files to all machines and ' +
        'clients, and check every machine with "meridian certs status REGION". The procedure is in docs/operating/certificates.md.',
    )
  withExamples(root, 'meridian certs root add', 'meridian certs root switch', 'meridian certs root retire')
  for (const { name, step, summary, next, whenKept } of ROOT_STEPS) {
    const command = inFolder(root.command(name))
      .summary(summary)
      .description(`${summary} If the command is interrupted, run it again. Afterwards: ${next}.`)
      .action(async (options: Options, self: Command) => {
        const context = contextOf(self)
        const steps = await import('@meridian/deploy/certs')
        const [isKept, run] = [steps.isKept(dirname(options.dir)), () => steps[step](options.dir, Date.now())]
        await show(context, await (isKept ? asStateOwner(run) : run()))
        context.terminal.note(`next: ${isKept ? whenKept : next}`)
      })
    withExamples(command, `meridian certs root ${name}`)
  }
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

async function show({ terminal }: CommandContext, issued: readonly Issued[]): Promise<void> {
  const { timeText } = await import('@meridian/deploy/certs')
  terminal.show(
    () => ({
      issued: issued.map(({ folder, identity, untilMs, endsEarly }) => ({
        folder,
        identity,
        expires: timeText(untilMs),
        endsEarly,
      })),
    }),
    () => [
      ...issued.map(({ folder, untilMs }) => `${folder}  until ${timeText(untilMs)}`),
      counted(issued.length, 'certificate'),
    ],
  )
  const early = issued.filter(({ endsEarly }) => endsEarly).length
  if (early === 0) return
  terminal.note(
    `an authority expires first, and cuts the life of ${counted(early, 'certificate')} short: bring root.key back, and run ` +
      '"meridian certs init". If the root expires, see "meridian certs root --help"',
  )
}
