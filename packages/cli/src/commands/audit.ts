import type { Command } from 'commander'
import { ERROR_TABLE } from '@meridian/protocol'
import { AuditVerifier, MeridianError } from '@meridian/topology'
import { readLogs, readRecords, SINCE, sinceMs, tellSilent } from '../audit-logs.ts'
import { withExamples } from '../command-help.ts'
import { connect } from '../connection.ts'
import { exportFolder } from '../export-place.ts'
import type { ExportPlace, OpenBucket } from '../export-place.ts'
import { parseKeyPath } from '../key-path.ts'
import type { KeyPath } from '../key-path.ts'
import { auditJson, auditLines, verifiedLines } from '../print/audit.ts'
import { contextOf } from '../program.ts'
import { callOptions } from './range-results.ts'

const SUFFIX = '.jsonl'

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
        'followed. Exits with 6 when a server gives no answer, because records may be missing then.',
    )
    .option('--key <keyspace/key>', 'only changes of the range that holds this key', parseKeyPath)
    .option('--person <who>', 'only changes that this person, account or process asked for')
    .option('--operation <id>', 'only changes of this operation')
    .option(SINCE, 'only changes of this time, such as 2d or 30m', sinceMs)
    .action(async ({ key, person, operation, since }: LogOptions, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'regions' })
      const fromMs = since === undefined ? 0 : context.now().getTime() - since
      const { entries, silent } = await readRecords(context, connection, fromMs)
      const range =
        key === undefined
          ? undefined
          : (await connection.client.control.lookup(key.keyspace, key.key, true, callOptions(context))).rangeId
      const chosen = entries.chosen({ key, range, person, operation, sinceMs: fromMs })
      context.terminal.show(
        () => ({ records: chosen.map(auditJson), silent }),
        () => auditLines(chosen, context.terminal.layout),
      )
    })
  withExamples(command, 'meridian audit log --key cities/FR', 'meridian audit log --person alice --since 2d --json')
}

function addVerify(group: Command, open: OpenBucket): void {
  const command = group
    .command('verify')
    .summary('Check that nothing was removed or changed.')
    .description(
      'Checks the logs of all servers, or those of a folder of `audit export`: the hashes of each log, the signed checkpoints ' +
        'that the other regions have of it, and whether the servers have the same records. Exits with 6 when something is wrong ' +
        'or a server gives no answer.',
    )
    .argument('[folder]', 'or s3://BUCKET/PREFIX; written by audit export')
    .action(async (folder: string | undefined, _: object, self: Command) => {
      const context = contextOf(self)
      let silent: readonly string[] = []
      let verifier: AuditVerifier
      if (folder === undefined) {
        await using connection = await connect(context, { need: 'regions' })
        verifier = new AuditVerifier(connection.place.dialling.tls?.pems.ca)
        silent = await readLogs(context, connection, 0, (server, store, line) => verifier.copy(server, store).add(line))
      } else verifier = await verifyExport(await open(folder, context))
      const { copies, findings } = verifier.result()
      context.terminal.show(
        () => ({ copies, findings, silent }),
        () => verifiedLines(copies, findings, silent, context.terminal.layout),
      )
      if (findings.length > 0 || silent.length > 0) context.exitWith(ERROR_TABLE.LINK_LEAK.exit)
    })
  withExamples(command, 'meridian audit verify', 'meridian audit verify /backup/audit-2026-12')
}

function addExport(group: Command, open: OpenBucket): void {
  const command = group
    .command('export')
    .summary('Copy the logs of all servers to a folder or a bucket.')
    .description(
      'Writes the log of each server to its own file, as it is on the disk of the server: SERVER.LOG.jsonl, one JSON record a ' +
        'line. Keep the folder where no administrator of the world can change it. `audit verify FOLDER` checks it. ' +
        'A bucket needs the same variables as `backup create`.',
    )
    .argument('<folder>', 'or s3://BUCKET/PREFIX; must have no logs yet')
    .action(async (folder: string, _: object, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'regions' })
      const place = await open(folder, context)
      if ((await place.list()).some((name) => name.endsWith(SUFFIX)))
        throw new MeridianError('INVALID_ARGUMENT', `${folder} has logs already; name another folder`)
      const files = new Map<string, string[]>()
      const silent = await readLogs(context, connection, 0, (server, store, line) => {
        const name = `${server}.${store}${SUFFIX}`
        const lines = files.get(name) ?? []
        files.set(name, lines)
        lines.push(line)
      })
      const ca = connection.place.dialling.tls?.pems.ca
      if (ca !== undefined) await place.put('ca.crt', ca)
      for (const [name, lines] of files) await place.put(name, Buffer.from(lines.map((line) => `${line}\n`).join('')))
      const written = [...files].map(([file, { length: lines }]) => ({ file, lines }))
      context.terminal.show(
        () => ({ folder, files: written, silent }),
        () => written.map(({ file, lines }) => `${place.name.replace(/\/$/, '')}/${file}: ${lines} lines`),
      )
      tellSilent(context, silent)
    })
  withExamples(command, 'meridian audit export /backup/audit-2026-12', 'meridian audit export s3://audit/2026-12')
}

async function verifyExport(place: ExportPlace): Promise<AuditVerifier> {
  const names = (await place.list()).toSorted()
  const logs = names.filter((name) => name.endsWith(SUFFIX) && !name.includes('/'))
  if (logs.length === 0)
    throw new MeridianError('INVALID_ARGUMENT', `${place.name} has no logs of: meridian audit export`)
  const verifier = new AuditVerifier(names.includes('ca.crt') ? await place.get('ca.crt') : undefined)
  for (const name of logs) {
    const [server = '', store = ''] = name.slice(0, -SUFFIX.length).split('.')
    const lines = String((await place.get(name)) ?? '')
      .split('\n')
      .slice(0, -1)
    for (const line of lines) verifier.copy(server, store).add(line)
  }
  return verifier
}
