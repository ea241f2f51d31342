import type { SchemaVersionInfo } from '@meridian/protocol'
import { MeridianError, schemaSubject, versionText } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { connect } from '../../connection/connection.ts'
import { tableLines } from '../../print/table.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'
import { showRolloutStatus } from '../rollout/status.ts'
import { differenceLines, differences, sqlLines } from './lines.ts'

export const noBaseline = (keyspace: KeyspaceName): MeridianError =>
  new MeridianError(
    'SCHEMA_UNKNOWN',
    `keyspace ${keyspace} has no schema version yet. Record its current tables as the first version: meridian schema baseline ${keyspace}`,
  )

export async function runStatus(
  context: CommandContext,
  keyspace: KeyspaceName,
  options: { readonly ranges?: boolean },
): Promise<void> {
  await using connection = await connect(context, { need: 'nothing' })
  await showRolloutStatus(context, connection.client, schemaSubject(keyspace), options).catch((error: unknown) => {
    throw error instanceof MeridianError && error.code === 'OPERATION_UNKNOWN' ? noBaseline(keyspace) : error
  })
}

export async function runHistory(context: CommandContext, keyspace: KeyspaceName): Promise<void> {
  const { terminal } = context
  await using connection = await connect(context, { need: 'nothing' })
  const versions: SchemaVersionInfo[] = []
  for await (const each of connection.client.schemas.versions(keyspace, callOptions(context))) versions.unshift(each)
  if (versions.length === 0) throw noBaseline(keyspace)
  const columns = ['version', 'number', 'state', 'planned', 'by', 'description'].map((title) => ({
    title,
    wrap: title === 'description',
  }))
  const rows = versions.map(({ number, label, state, createdAt, createdBy, description }) =>
    [label, `@${number}`, state, createdAt.replace(/\.\d+Z$/, 'Z'), createdBy, description].map(printable),
  )
  terminal.show(
    () => ({ keyspace, versions }),
    () => tableLines(columns, rows, terminal.layout),
  )
}

export async function runShow(
  context: CommandContext,
  keyspace: KeyspaceName,
  table: string | undefined,
  at: string | undefined,
): Promise<void> {
  await using connection = await connect(context, { need: 'nothing' })
  const { schemas } = connection.client
  const options = { ...callOptions(context), version: at }
  const found =
    table === undefined ? await schemas.tables(keyspace, options) : await schemas.table(keyspace, table, options)
  const tables = 'tables' in found ? found.tables : [found.table]
  const { version } = found
  context.terminal.show(
    () => ({ keyspace, version, tables }),
    () => [
      printable(`-- ${keyspace}, ${versionText(version)}, ${version.state}`),
      ...tables.flatMap(({ sql }) => ['', ...sqlLines(sql)]),
    ],
  )
}

export async function runDiff(
  context: CommandContext,
  keyspace: KeyspaceName,
  from: string | undefined,
  to: string | undefined,
): Promise<void> {
  await using connection = await connect(context, { need: 'nothing' })
  const read = (version: string | undefined) =>
    connection.client.schemas.tables(keyspace, { ...callOptions(context), version })
  const next = await read(to)
  const { number } = next.version
  const old = from === undefined && number === 1 ? undefined : await read(from ?? `@${number - 1}`)
  const tables = differences(old?.tables ?? [], next.tables)
  const between = `${old === undefined ? 'nothing' : versionText(old.version)} to ${versionText(next.version)}`
  context.terminal.show(
    () => ({ keyspace, from: old?.version ?? null, to: next.version, tables }),
    () => [
      printable(`${keyspace}, from ${between}${tables.length === 0 ? ': the tables are the same' : ''}`),
      ...differenceLines(tables),
    ],
  )
}

export async function runWait(context: CommandContext, keyspace: KeyspaceName, name: string): Promise<void> {
  await using connection = await connect(context, { need: 'nothing' })
  context.terminal.progress(`waiting for ${name}`)
  const version = await connection.client.schemas.waitFor(keyspace, name, callOptions(context))
  context.terminal.show(
    () => ({ keyspace, version }),
    () => [printable(`${keyspace}: ${versionText(version)} is applied`)],
  )
}
