import type { Command } from 'commander'
import { EXIT_CODES } from '@meridian/protocol'
import { readFileUpTo } from '@meridian/loop'
import { MeridianError, messageOf, rootsIn } from '@meridian/topology'
import { checkCluster, joinedRoots } from './check.ts'
import type { AuditResult } from './check.ts'
import { checkExport, hasLogs, writeExport } from './export.ts'
import { readRecords, SINCE, sinceMs, tellUnread, unreadParts } from './logs.ts'
import { repeated } from '../../input/repeated.ts'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { exportFolder } from './export-place.ts'
import type { OpenBucket } from './export-place.ts'
import { parseKeyPath } from '../../input/key-path.ts'
import type { KeyPath } from '../../input/key-path.ts'
import { auditJson, auditLines, verifiedLines } from './print.ts'
import { contextOf } from '../../program/program.ts'
import { addRefused } from './refused.ts'
import { callOptions } from '../../change/range-results.ts'

const CA = '--ca <file>'

export function addAudit(program: Command, openBucket: OpenBucket | undefined): void {
  const open: OpenBucket = async (text, context) => {
    if (!text.includes('://')) return exportFolder(text)
    if (openBucket === undefined) throw new MeridianError('INVALID_ARGUMENT', `${text}: name a folder`)
    return await openBucket(text, context)
  }
  const group = program
    .command('audit')
    .summary('Show who changed what, when and why.')
    .description(
      'Shows and checks the audit log. Each change of the map, of a region, a node or the settings is committed together with ' +
        'its record. Every region server copies the records to its disk.',
    )
  withExamples(group, 'meridian audit log --key cities/FR', 'meridian audit verify')
  addLog(group)
  addRefused(group)
  addVerify(group, open)
  addExport(group, open)
}

interface LogOptions {
  readonly key?: KeyPath
  readonly person?: string
  readonly operation?: string
  readonly since?: number
}

function addLog(group: Command): void {
  const command = group
    .command('log')
    .summary('Show changes, the oldest first.')
    .description(
      'Shows the changes of all tiers and regions in one order. With --key: who moved the range of this key, why, and what ' +
        'followed. Exits with 6 when a server gives no answer or cannot read a file, because records may be missing then.',
    )
    .option('--key <keyspace/key>', 'only changes of the range that holds this key', parseKeyPath)
    .option('--person <who>', 'only changes that this person, account or process asked for')
    .option('--operation <id>', 'only changes of this operation')
    .option(SINCE, 'only changes of this time, such as 2d or 30m', sinceMs)
    .action(async ({ key, person, operation, since }: LogOptions, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'regions' })
      const fromMs = since === undefined ? 0 : context.now().getTime() - since
      const { entries, ...missing } = await readRecords(context, connection, fromMs)
      const range =
        key === undefined
          ? undefined
          : (await connection.client.control.lookup(key.keyspace, key.key, true, callOptions(context))).rangeId
      const chosen = entries.chosen({ key, range, person, operation, sinceMs: fromMs })
      context.terminal.show(
        () => ({ records: chosen.map(auditJson), ...missing }),
        () => auditLines(chosen, context.terminal.layout),
      )
    })
  withExamples(command, 'meridian audit log --key cities/FR', 'meridian audit log --person alice --since 2d --json')
}

interface RootOptions {
  readonly ca?: readonly string[]
}

function readRoots(files: readonly string[] = []): Promise<Uint8Array[]> {
  return Promise.all(
    files.map(async (file) => {
      const pem = await readFileUpTo(file).catch((cause: unknown) => {
        throw new MeridianError('INVALID_ARGUMENT', `--ca ${file} cannot be read: ${messageOf(cause)}`, { cause })
      })
      if (rootsIn(pem).length > 0) return pem
      throw new MeridianError('INVALID_ARGUMENT', `--ca ${file} has no certificate; name the PEM file of a root CA`)
    }),
  )
}

function addVerify(group: Command, open: OpenBucket): void {
  const command = group
    .command('verify')
    .summary('Check that nothing was removed or changed.')
    .description(
      'Checks the logs of all servers, or those of a folder of `audit export`: the hashes of each log, the signed checkpoints ' +
        'that the other regions have of it, and whether the servers have the same records. Exits with 6 when something is wrong ' +
        'or could not be checked.',
    )
    .argument('[folder]', 'or s3://BUCKET/PREFIX; written by audit export')
    .option(CA, 'also trust the root CAs in this PEM file, such as retired ones (repeat)', repeated)
    .action(async (folder: string | undefined, { ca }: RootOptions, self: Command) => {
      const context = contextOf(self)
      const roots = await readRoots(ca)
      let verdict: AuditResult
      if (folder === undefined) {
        await using connection = await connect(context, { need: 'regions' })
        const trusted = joinedRoots([connection.place.dialling.tls?.pems.ca, ...roots])
        verdict = (await checkCluster(context, connection, trusted, false)).verdict
      } else verdict = await checkExport(await open(folder, context), roots)
      context.terminal.show(
        () => verdict,
        () => verifiedLines(verdict, context.terminal.layout),
      )
      const { findings, unchecked, silent, gaps } = verdict
      if ([findings, unchecked, silent, gaps].some(({ length }) => length > 0)) context.exitWith(EXIT_CODES.findings)
    })
  withExamples(command, 'meridian audit verify', 'meridian audit verify /backup/audit-2026-12 --ca old-root.crt')
}

function addExport(group: Command, open: OpenBucket): void {
  const command = group
    .command('export')
    .summary('Copy the logs of all servers to a folder or a bucket.')
    .description(
      'Writes the log of each server to its own file, as it is on the disk of the server: SERVER.LOG.jsonl, one JSON record a ' +
        'line. Keep the folder where no administrator of the cluster can change it. `audit verify FOLDER` checks it. ' +
        'A bucket needs the same variables as `backup create`.',
    )
    .argument('<folder>', 'or s3://BUCKET/PREFIX; must have no logs yet')
    .option(CA, 'also store the root CAs in this PEM file, such as retired ones (repeat)', repeated)
    .action(async (folder: string, { ca }: RootOptions, self: Command) => {
      const context = contextOf(self)
      const roots = await readRoots(ca)
      await using connection = await connect(context, { need: 'regions' })
      const place = await open(folder, context)
      if (await hasLogs(place))
        throw new MeridianError('INVALID_ARGUMENT', `${folder} has logs already; name another folder`)
      const trusted = joinedRoots([connection.place.dialling.tls?.pems.ca, ...roots])
      const { verdict, ...read } = await checkCluster(context, connection, trusted, true)
      const files = await writeExport(place, read, trusted)
      context.terminal.show(
        () => ({ folder, files, silent: read.silent, unread: unreadParts(read.logs) }),
        () => files.map(({ file, lines }) => `${place.name.replace(/\/$/, '')}/${file}: ${lines} lines`),
      )
      tellUnread(context, read)
      if (verdict.findings.length + verdict.unchecked.length > 0)
        context.terminal.note(`these logs do not verify; see: meridian audit verify ${folder}`)
    })
  withExamples(command, 'meridian audit export /backup/audit-2026-12', 'meridian audit export s3://audit/2026-12')
}
