import type { Command } from 'commander'
import type { LoginIssuer } from '@meridian/global/relying-party'
import { AccessServiceDefinition } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { Login } from '../../connection/login.ts'
import { printable } from '../../print/printable.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'

interface LoginOptions {
  readonly issuer?: string
  readonly clientId: string
}

export function addLogin(program: Command): void {
  const login = program
    .command('login')
    .summary('Log in, so that your own roles count.')
    .description(
      'Logs you in with a browser, which may be on another device. From then on commands have your roles and not those of ' +
        'the certificate. The login is kept in a file that only you can read, and renewed while the issuer allows it.',
    )
    .option('--issuer <url>', 'the issuer; default: that of the cluster')
    .option('--client-id <id>', 'with --issuer: the id that Meridian has there', 'meridian')
    .action(async (options: LoginOptions, self: Command) => {
      const context = contextOf(self)
      const { terminal, signal } = context
      const issuer =
        options.issuer === undefined ? await issuerOf(context) : { url: options.issuer, clientId: options.clientId }
      const { url } = issuer
      const { untilMs } = await Login.begin(
        loginFile(context),
        issuer,
        ({ address, code }) => terminal.note(printable(`open ${address} and enter ${code}`)),
        signal,
      )
      const until = new Date(untilMs).toISOString()
      terminal.show(
        () => ({ issuer: url, until }),
        () => [printable(`logged in at ${url}; see: meridian whoami`)],
      )
    })
  withExamples(login, 'meridian login', 'meridian login --issuer https://id.example.com')

  const logout = program
    .command('logout')
    .summary('Forget your login.')
    .description('Forgets your login. From then on commands have the roles of the certificate.')
    .action(async (_: unknown, self: Command) => {
      const context = contextOf(self)
      await Login.end(loginFile(context))
      context.terminal.show(
        () => ({}),
        () => ['logged out'],
      )
    })
  withExamples(logout, 'meridian logout')
}

function loginFile({ options }: CommandContext): string {
  if (options.refusal !== undefined) throw options.refusal
  return options.login
}

async function issuerOf(context: CommandContext): Promise<LoginIssuer> {
  // An old login may have ended.
  await Login.end(loginFile(context))
  await using connection = await connect(context, { need: 'nothing' })
  const { issuer } = await connection.client.calls.of(AccessServiceDefinition, callOptions(context)).getIdentity({})
  if (issuer !== undefined) return issuer
  throw new MeridianError(
    'INVALID_ARGUMENT',
    'this cluster has no issuer; a security officer names one with: meridian access issuer URL',
  )
}
