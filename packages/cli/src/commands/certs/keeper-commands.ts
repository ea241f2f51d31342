import { join } from 'node:path'
import { aborted } from '@meridian/loop'
import { EXIT_CODES } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import type { Command } from 'commander'
import { duration } from '../postgres/duration-options.ts'
import { REGIONS, STATE } from '../../paths.ts'
import { withExamples } from '../../program/command-help.ts'
import { contextOf } from '../../program/program.ts'
import { asStateOwner } from '../cluster/this-machine.ts'
import { endAccess } from './end-access.ts'

interface Options {
  readonly state: string
  readonly topology: string
  readonly host?: string
  readonly once?: boolean
  readonly token?: string
  readonly newRoot?: boolean
}

/** The commands for certificates that renew by themselves. */
export function addKeeperCommands(certs: Command): void {
  addKeep(certs)
  addEnroll(certs)
  addRevoke(certs)
}

const inState = (command: Command): Command => command.option('--state <dir>', 'the folder that has certs/', STATE)

const onMachine = (command: Command): Command =>
  inState(command)
    .argument('<region>', 'the region of this machine')
    .option('--host <name>', 'which of its hosts this machine is, if the region has several')
    .option('--topology <file>', 'the topology file', join(REGIONS, 'topology.yaml'))

function addKeep(certs: Command): void {
  const command = onMachine(certs.command('keep'))
    .summary('Renew the certificates of this machine until you stop it.')
    .description(
      'Renews the certificates of this machine at half of their life, also those that have expired. It signs with the CAs in ' +
        'certs/, or asks a machine with a server. "region up" and the rendered units do this on a machine that has enrolled.',
    )
    .option('--once', 'end as soon as every process has a usable certificate')
    .action(async (region: string, { state, host, once, topology: topologyFile }: Options, self: Command) => {
      const { terminal, signal } = contextOf(self)
      const { loadDeployedTopology } = await import('@meridian/deploy')
      const { keepCertificates, renewMachine } = await import('@meridian/deploy/certs')
      const [machine, topology] = [{ region, host }, () => loadDeployedTopology(topologyFile)]
      const tell = (text: string): void => terminal.note(text)
      if (once === true) {
        await asStateOwner(async () => renewMachine(state, await topology(), machine, signal, tell))
        terminal.show(
          () => ({ usable: true }),
          () => ['every process has a usable certificate'],
        )
        return
      }
      await topology()
      await asStateOwner(async () => {
        await using _ = await keepCertificates({ state, machine, topology, topologyFile, tell })
        tell('renewing certificates; Ctrl-C stops it')
        await aborted(signal)
      })
    })
  withExamples(command, 'meridian certs keep us-east --host h1', 'meridian certs keep us-west --once')
}

function addEnroll(certs: Command): void {
  const command = onMachine(certs.command('enroll'))
    .summary('Let the certificates of this machine renew by themselves.')
    .description(
      'For a machine that the topology has already; "init" and "join" enroll theirs. Without a token, this machine becomes ' +
        'the first one: it must run a server, and keeps root.key. Each other needs a token of "meridian token --machine".',
    )
    .option('--token <token>', 'from the first machine')
    .option('--new-root', 'take the place of a first machine that is lost or stolen, and add a new root')
    .action(async (region: string, options: Options, self: Command) => {
      const { terminal, signal } = contextOf(self)
      const { state, host, token, newRoot = false } = options
      if (newRoot && token !== undefined) throw new MeridianError('INVALID_ARGUMENT', '--new-root takes no --token')
      const { loadDeployedTopology } = await import('@meridian/deploy')
      const { enrollMachine } = await import('@meridian/deploy/certs')
      const topology = await loadDeployedTopology(options.topology)
      const machine = await asStateOwner(() =>
        enrollMachine(state, topology, { region, host }, { token, newRoot }, signal),
      )
      terminal.show(
        () => ({ machine, first: token === undefined }),
        () => [`${machine} has enrolled${token === undefined ? ' as the first machine' : ''}`],
      )
      terminal.note(
        newRoot
          ? 'next: enroll every other machine with a token from here, run "meridian certs root reload" on each, and then "meridian certs root switch"'
          : 'unless a keeper runs here already, restart "region up", or start the unit meridian-*-certs',
      )
    })
  withExamples(command, 'meridian certs enroll us-east --host h1', 'meridian certs enroll us-west --token TOKEN')
}

function addRevoke(certs: Command): void {
  const command = inState(certs.command('revoke'))
    .summary('End all tokens, and the access of a machine.')
    .description(
      'Runs on the first machine. Ends all tokens. To end the access of the named machine, the keepers replace the root, and ' +
        `restart etcd and NATS on all other machines. The command waits for that, and exits with ${EXIT_CODES.findings} while ` +
        'the machine still has access. The keepers go on without it, and it can be repeated.',
    )
    .argument('[machine]', 'REGION or REGION/HOST')
    .addOption(duration('--wait <duration>', 'how long to wait for the keepers', '10m'))
    .action(
      async (machine: string | undefined, { state, wait }: Options & { readonly wait: number }, self: Command) => {
        const context = contextOf(self)
        if (machine === undefined) {
          const { revokeMachine } = await import('@meridian/deploy/certs')
          await asStateOwner(() => revokeMachine(state, undefined))
        }
        const {
          lines = ['all tokens have ended'],
          hasCa = false,
          pending = null,
        } = machine === undefined ? {} : await endAccess(context, state, machine, wait)
        context.terminal.show(
          () => ({ machine: machine ?? null, hasCa, pending }),
          () => lines,
        )
        if (pending !== null) context.exitWith(EXIT_CODES.findings)
      },
    )
  withExamples(command, 'meridian certs revoke', 'meridian certs revoke us-east/h3')
}
