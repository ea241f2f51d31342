import { isAddress, keyspaceName, MeridianError } from '@meridian/topology'
import { Option } from 'commander'
import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { showFindings } from './print-findings.ts'
import { contextOf } from '../../program/program.ts'

interface CheckOptions {
  readonly listen?: string
  readonly keyspace: string
  readonly key: string
  readonly write?: string
}

export function addNodeCheckCommand(program: Command): void {
  const command = program
    .command('node-check')
    .summary('Check whether a node keeps the contract of a data plane.')
    .description(
      'Plays the region of one node over gRPC without TLS, and says which rules of docs/building/data-planes.md it keeps. ' +
        'With a command after --, it starts the node, with {server} replaced by its own address, and also kills it. ' +
        'Each step may take --timeout. The node gets all keys of the keyspace and may delete their data: use one ' +
        'without data that matters. Exits with 6 if a rule is broken.',
    )
    .argument('[command...]', 'starts the node')
    .option('--listen <host:port>', 'where the node finds its region server; default: a free port of 127.0.0.1')
    .addOption(new Option('--keyspace <name>', 'keyspace of the shard').default('node-check').argParser(keyspaceName))
    .option('--key <key>', 'key that is written, and at which the shard is split', 'm')
    .option(
      '--write <command>',
      'shell command that writes $KEY of $SHARD at $ADDRESS under $TOKEN, and fails if that is refused',
    )
    .action(async (start: readonly string[], { listen, keyspace, key, write }: CheckOptions, self: Command) => {
      const context = contextOf(self)
      const { terminal, options } = context
      if (listen !== undefined && !isAddress(listen))
        throw new MeridianError('INVALID_ARGUMENT', '--listen is no host:port')
      if (key === '') throw new MeridianError('INVALID_ARGUMENT', '--key is empty: no shard can be split there')
      const { checkNode, NodeCommand, PlayedRegion, writeCommand } = await import('@meridian/agent/node-check')
      await using region = await PlayedRegion.listen(listen ?? '127.0.0.1:0')
      await using node = start.length === 0 ? undefined : new NodeCommand(start, region.address)
      if (node === undefined) terminal.note(`waiting for a node whose region server is ${region.address}`)
      const signal = AbortSignal.any([context.signal, ...(node === undefined ? [] : [node.ended])])
      const findings = await checkNode({
        region,
        keyspace,
        key,
        patienceMs: options.timeoutMs,
        write: write === undefined ? undefined : writeCommand(write, options.timeoutMs),
        crash: node && (() => node.crash()),
        signal,
        onFinding: ({ rule }) => terminal.progress(rule),
      }).catch((error: unknown) => {
        signal.throwIfAborted()
        throw error
      })
      showFindings(context, { node: region.registrations[0]?.nodeId }, findings)
    })
  withExamples(
    command,
    'meridian node-check --listen 127.0.0.1:7400',
    'meridian node-check -- python3 member.py --id n1 --servers {server} --file node.db',
  )
}
