import type { ReadMode, Row } from '@meridian/client'
import { ERROR_TABLE } from '@meridian/protocol'
import { durationMs, formatKey, MeridianError } from '@meridian/topology'
import { Option } from 'commander'
import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { formatKeyPath, parseKeyPath } from '../../input/key-path.ts'
import type { KeyPath } from '../../input/key-path.ts'
import { valueJson } from './print.ts'
import { printableBytes } from '../../print/printable.ts'
import { contextOf } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'

const MODES = ['quorum', 'lease', 'stale'] as const

export const modeOption = (): Option =>
  new Option(
    '--mode <mode>',
    'quorum: always current; lease: the leader answers alone; stale: the nearest replica answers',
  ).choices(MODES)

export const stalenessOption = (): Option =>
  new Option('--max-staleness <duration>', 'with --mode stale: maximum age of the answer; default 5s').argParser(
    durationMs,
  )

export interface HowToRead {
  readonly mode?: ReadMode
  readonly maxStaleness?: number
}

/** @throws MeridianError INVALID_ARGUMENT when a maximum age is given for a mode other than stale */
export function readOptions({ mode = 'quorum', maxStaleness }: HowToRead): {
  readonly mode: ReadMode
  readonly maxStalenessMs?: number
} {
  if (maxStaleness === undefined) return { mode }
  if (mode !== 'stale') throw new MeridianError('INVALID_ARGUMENT', `--max-staleness needs --mode stale, not ${mode}`)
  return { mode, maxStalenessMs: maxStaleness }
}

export function addGet(program: Command): void {
  const command = program
    .command('get')
    .summary('Read the value of a key.')
    .description('Read the value of a key. Exits with 3 when the key does not exist.')
    .argument('<keyspace/key>', 'the key', parseKeyPath)
    .addOption(modeOption())
    .addOption(stalenessOption())
    .addOption(new Option('--raw', 'print the bytes unchanged, without a newline'))
    .action(async (path: KeyPath, options: HowToRead & { raw?: boolean }, self: Command) => {
      const context = contextOf(self)
      const { terminal } = context
      if (options.raw === true && terminal.json) {
        throw new MeridianError('INVALID_ARGUMENT', '--raw and --json cannot be used together')
      }
      await using connection = await connect(context, { need: 'map' })
      const row = await connection.client.get(path.keyspace, path.key, {
        ...readOptions(options),
        ...callOptions(context),
      })
      if (options.raw === true) {
        if (row !== undefined) terminal.raw(row.value)
      } else {
        terminal.show(
          () => getJson(path, row),
          () => (row === undefined ? [] : [printableBytes(row.value)]),
        )
      }
      if (row === undefined) {
        terminal.note(`${formatKeyPath(path)}: no such key`)
        context.exitWith(ERROR_TABLE.RANGE_UNKNOWN.exit)
      }
    })
  withExamples(
    command,
    'meridian get cities/FR/2988507',
    'meridian get cities/FR/2988507 --mode stale --max-staleness 2s',
    'meridian get cities/FR/2988507 --raw > value',
  )
}

function getJson({ keyspace, key }: KeyPath, row: Row | undefined) {
  const place = { keyspace, key: formatKey(key) }
  if (row === undefined)
    return { ...place, found: false, value: null, valueBase64: null, index: null, stalenessMs: null }
  const { value, index, stalenessMs = null } = row
  return { ...place, found: true, ...valueJson(value), index, stalenessMs }
}
