import { join } from 'node:path'
import type { Command } from 'commander'
import { contextOf, printable, tableLines, withExamples } from '@meridian/cli'
import type { CommandContext, Tone } from '@meridian/cli'
import type { CertificateStatus, Issued } from '@meridian/deploy/certs'
import { counted, MeridianError, nodeId } from '@meridian/topology'
import { CERTS, REGIONS } from '../paths.ts'

const TONES: Readonly<Record<CertificateStatus['validity'], Tone>> = {
  valid: 'good',
  'expires soon': 'title',
  expired: 'bad',
  'not valid yet': 'bad',
}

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
      'Creates and renews the certificates with which processes prove to each other who they are. Works on files only.',
    )
  withExamples(certs, 'meridian certs init', 'meridian certs issue us-east', 'meridian certs status')
  addInit(certs)
  addIssue(certs)
  addRotate(certs)
  addStatus(certs)
}

function addInit(certs: Command): void {
  const command = inFolder(certs.command('init'))
    .summary('Create the root, and an authority for each tier of each region.')
    .description(
      'Creates the root of the world, and for each region an authority for its voter of the global tier and one for all ' +
        'else. Creates only what is missing, and replaces authorities in the second half of their two years. Afterwards ' +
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
      const topology = await loadTopology(options.topology)
      const lifeMs = parseDuration(options.life) ?? 0
      if (lifeMs === 0) {
        throw new MeridianError('INVALID_ARGUMENT', `--life ${options.life}: write a duration such as 24h or 168h`)
      }
      const life = { nowMs: Date.now(), lifeMs }
      if (options.client !== undefined) {
        const { id } = regionOf(topology, region ?? topology.regions[0]?.id ?? '')
        const subject = { region: id, name: nodeId(options.client), hosts: options.address ?? [], feed: options.feed }
        show(context, [await issueClient(options.dir, topology, subject, life)])
        return
      }
      const machines = region === undefined ? undefined : regionFolderName(region, options.host)
      show(context, await issueCerts(options.dir, topology, machines, life))
    })
  withExamples(command, 'meridian certs issue us-east --life 24h', 'meridian certs issue us-east --client prometheus')
}

function addRotate(certs: Command): void {
  const command = inFolder(certs.command('rotate'))
    .summary('Renew certificates that are past half of their life.')
    .description(
      'Replaces issued certificates that are past half of their life, by ones with the same names and the same length of ' +
        'life. Run it from a timer, several times in half a life, and copy the files to their machines.',
    )
    .option('--all', 'also those in the first half of their life')
    .action(async (options: Options, self: Command) => {
      const { rotateCerts } = await import('@meridian/deploy/certs')
      show(contextOf(self), await rotateCerts(options.dir, Date.now(), options.all ?? false))
    })
  withExamples(command, 'meridian certs rotate', 'meridian certs rotate --all')
}

function addStatus(certs: Command): void {
  const command = inFolder(certs.command('status'))
    .summary('Show which certificates expire when.')
    .description(
      'Shows every certificate below the folder, whoever issued it. Exits with 6 when one has less than a quarter of its ' +
        'life left, or is not valid.',
    )
    .action(async (options: Options, self: Command) => {
      const context = contextOf(self)
      const { certsStatus } = await import('@meridian/deploy/certs')
      const found = await certsStatus(options.dir, Date.now())
      const bad = found.filter(({ validity }) => validity !== 'valid').length
      context.terminal.show(
        () => ({
          folder: options.dir,
          certificates: found.map(({ file, identity, untilMs, validity }) => ({
            file,
            identity,
            expires: timeText(untilMs),
            validity,
          })),
        }),
        () => [
          ...tableLines(
            [{ title: 'expires' }, { title: '' }, { title: 'identity', wrap: true }, { title: 'file', wrap: true }],
            found.map(({ file, identity, untilMs, validity }) => [
              timeText(untilMs),
              { text: validity, tone: TONES[validity] },
              printable(identity),
              printable(file),
            ]),
            context.terminal.layout,
          ),
          `${counted(found.length, 'certificate')}, ${bad} to renew`,
        ],
      )
      if (bad > 0) context.exitWith(6)
    })
  withExamples(command, 'meridian certs status', 'meridian certs status --dir /etc/meridian/tls --json')
}

const inFolder = (command: Command): Command => command.option('--dir <dir>', 'folder of the authorities', CERTS)

function show({ terminal }: CommandContext, issued: readonly Issued[]): void {
  terminal.show(
    () => ({
      issued: issued.map(({ folder, identity, untilMs }) => ({ folder, identity, expires: timeText(untilMs) })),
    }),
    () => [
      ...issued.map(({ folder, untilMs }) => `${folder}  until ${timeText(untilMs)}`),
      counted(issued.length, 'certificate'),
    ],
  )
}

const timeText = (ms: number): string => new Date(ms).toISOString().replace('.000Z', 'Z')
