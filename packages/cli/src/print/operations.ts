import type { Operation } from '@meridian/protocol'
import { formatMs, transferWords } from '@meridian/topology'
import { printable } from './printable.ts'
import { FROZEN_PHASES } from '../change/transfer-progress.ts'
import { rowsShown, tableLines, wrapText } from './table.ts'
import type { Layout } from './table.ts'

/** Maximum operations on a terminal; `--json` prints all. */
export const OPERATION_ROWS_MAX = 100
const LABEL_WIDTH = 10

/** Latest moment a `Date` can name, ms. */
const DATE_MS_MAX = 8_640_000_000_000_000n

/** Null for a time of 0 and for one that a `Date` cannot hold. */
export function timeJson(wallMs: bigint): string | null {
  return wallMs <= 0n || wallMs > DATE_MS_MAX ? null : new Date(Number(wallMs)).toISOString()
}

export function operationJson({ startedWallMs, updatedWallMs, ...operation }: Operation) {
  return { ...operation, started: timeJson(startedWallMs), updated: timeJson(updatedWallMs) }
}

/** The subject of an operation on one line: `cities range 12: eu-west -> us-east`. */
export function operationSubject({ kind, subject, keyspace, rangeId, source, target, moved, left }: Operation): string {
  if (subject !== undefined) return printable(subject)
  if (kind === 'takeover') return printable(`${source}: ${moved} ranges taken, ${left} left`)
  if (kind === 'evacuate') return printable(`${source}: ${moved} ranges moved out, ${left} left`)
  if (kind === 'merge') return printable(`${keyspace} range ${rangeId}: merge of two shards in ${source}`)
  if (kind === 'return') return printable(`${target}: ${moved} ranges moved back, ${left} left`)
  return printable(`${keyspace} range ${rangeId}: ${source} -> ${target}`)
}

/** @param wallMs current time, to compute ages. If the clocks of this machine and the server differ, so do the ages. */
export function operationLines(operations: readonly Operation[], wallMs: number, layout: Layout): string[] {
  if (operations.length === 0) return ['no operations']
  const shown = operations.slice(0, rowsShown(layout, OPERATION_ROWS_MAX))
  const table = tableLines(
    [
      // Never cut: the user needs the whole id to show or abort the operation.
      { title: 'operation' },
      { title: 'phase' },
      { title: 'what' },
      { title: 'age', align: 'right' },
      { title: 'note', wrap: true },
    ],
    shown.map((operation) => [
      printable(operation.operation),
      { text: phaseText(operation.phase, operation.kind), tone: toneOf(operation) },
      operationSubject(operation),
      ageText(operation, wallMs),
      noteText(operation),
    ]),
    layout,
  )
  const more = operations.length - shown.length
  return more === 0 ? table : [...table, layout.paint('faint', `and ${more} more; use --json to see all`)]
}

export function operationPage(operation: Operation, wallMs: number, layout: Layout): string[] {
  const fact = (label: string, text: string): string[] => {
    const lines = wrapText(printable(text), layout.width - LABEL_WIDTH - 1)
    return lines.map((line, at) => `${(at === 0 ? label : '').padEnd(LABEL_WIDTH)} ${line}`)
  }
  const { kind, phase, generation, started, updated } = operationJson(operation)
  return [
    ...fact('operation', operation.operation),
    ...fact('kind', kind),
    ...fact('what', operationSubject(operation)),
    ...(kind === 'takeover' ? fact('term', `${generation}`) : []),
    ...(kind === 'transfer' ? fact('generation', `${generation} at its start`) : []),
    `${'phase'.padEnd(LABEL_WIDTH)} ${layout.paint(toneOf(operation), phaseText(phase, kind))}`,
    ...fact('note', noteText(operation) || '-'),
    ...fact('reason', operation.reason === '' ? '-' : operation.reason),
    ...(operation.requester === '' ? [] : fact('requester', operation.requester)),
    ...fact('started', started === null ? '-' : `${started}, ${ageText(operation, wallMs)} ago`),
    ...fact('updated', updated ?? '-'),
  ]
}

const PHASE_TEXTS: ReadonlyMap<string, string> = new Map([
  ['braked', 'blocked'],
  ['move', 'moving tenants'],
  ['purge', 'deleting forbidden copies'],
])

const TRANSFER_PHASE_TEXTS: ReadonlyMap<string, string> = new Map([
  ['prepare', 'preparing'],
  ['follow', 'copying'],
  ...[...FROZEN_PHASES].map((phase) => [phase, 'switching'] as const),
  ['clean', 'finishing'],
])

/** For people. JSON has the phase as it is stored. */
export const phaseText = (phase: string, kind = ''): string =>
  (kind === 'transfer' ? TRANSFER_PHASE_TEXTS : PHASE_TEXTS).get(phase) ?? printable(phase)

const isRunningTransfer = ({ kind, ended }: Operation): boolean => kind === 'transfer' && !ended

const noteText = (operation: Operation): string =>
  printable(isRunningTransfer(operation) ? transferWords(operation) : operation.note)

/** What it does now, or how it ended, on one line. */
export const progressText = (operation: Operation): string =>
  isRunningTransfer(operation)
    ? noteText(operation)
    : [phaseText(operation.phase), noteText(operation)].filter((text) => text !== '').join(': ')

function toneOf({ phase, ended, left }: Operation) {
  if (phase === 'done') return left > 0 ? 'bad' : 'good'
  return ['aborted', 'aborting', 'braked', 'stopped', 'failed', 'halted'].includes(phase)
    ? 'bad'
    : ended
      ? 'faint'
      : 'title'
}

function ageText({ startedWallMs }: Operation, wallMs: number): string {
  return startedWallMs <= 0n ? '-' : formatMs(Math.max(0, wallMs - Number(startedWallMs)))
}
