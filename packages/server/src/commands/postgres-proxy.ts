import type { Command } from 'commander'
import { contextOf, withExamples } from '@meridian/cli'
import type { ProcessConfig } from '@meridian/deploy'
import type { ProcessOptions } from './run-process.ts'

export function addPostgresProxyCommand(postgres: Command): void {
  const command = postgres
    .command('proxy')
    .summary('Route each session to the owner of its tenant.')
    .description(
      "Speaks PostgreSQL's protocol. Clients name KEYSPACE/TENANT as their database, or set meridian.key. While a tenant moves, " +
        'it holds new transactions, and then continues the session in the new region. Runs until SIGTERM. ' +
        'docs/postgres/proxy.md explains logins, TLS and limits.',
    )
    .requiredOption('--config <file>', "the region's meridian.yaml")
    .requiredOption('--id <id>', 'its id in that file')
    .option('--log-level <level>', 'debug, info, warn or error', 'info')
    .action(async (_: unknown, self: Command) => {
      const { runProcess } = await import('./run-process.ts')
      const { startProxyProcess } = await import('../postgres-proxy/proxy-process.ts')
      const places = ({ proxies = [] }: ProcessConfig) => proxies
      await runProcess(
        'proxy',
        places,
        self.optsWithGlobals<ProcessOptions>(),
        contextOf(self).signal,
        startProxyProcess,
      )
    })
  withExamples(command, 'meridian postgres proxy --config meridian.yaml --id ID --data /var/lib/proxy')
}
