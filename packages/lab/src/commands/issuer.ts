import type { Command } from 'commander'
import { contextOf, wholeNumber, withExamples } from '@meridian/cli'
import { aborted } from '@meridian/loop'

export function addIssuerCommand(program: Command): void {
  const command = program
    .command('issuer')
    .summary('Run an issuer of OpenID Connect, to try logins.')
    .description(
      'Runs a small issuer on 127.0.0.1 for `meridian login`, until Ctrl-C. It asks for no password: everybody on this ' +
        'machine can log in with any name and groups. Never name it in a real cluster. Each start makes a new key.',
    )
    .option('--port <port>', 'where it listens; 0: any free port', '23901')
    .action(async ({ port }: { readonly port: string }, self: Command) => {
      const { terminal, signal } = contextOf(self)
      const { startIssuer } = await import('@meridian/global/lab-issuer')
      await using issuer = await startIssuer({ port: wholeNumber('--port', port, 0, 65_535) })
      const { url, clientId } = issuer
      terminal.show(
        () => ({ url, clientId }),
        () => ['the issuer runs; in another terminal:', `  meridian access issuer ${url}`, '  meridian login'],
      )
      await aborted(signal)
    })
  withExamples(command, 'meridian issuer')
}
