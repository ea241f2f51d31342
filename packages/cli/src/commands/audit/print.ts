import { changesText, counted, gapText, timeOf } from '@meridian/topology'
import type { AuditFinding, AuditRecord } from '@meridian/topology'
import type { AuditResult } from './check.ts'
import type { AuditEntry } from './entries.ts'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

export function auditJson({ store, revision, record }: AuditEntry) {
  return { time: new Date(timeOf(record)).toISOString(), store, revision, ...record }
}

export function auditLines(entries: readonly AuditEntry[], layout: Layout): string[] {
  if (entries.length === 0) return ['no records']
  return tableLines(
    [
      { title: 'time' },
      { title: 'where' },
      { title: 'who', wrap: true },
      { title: 'did', wrap: true },
      { title: 'changed', wrap: true },
      { title: 'why', wrap: true },
    ],
    entries.map(({ store, record }) => [
      new Date(timeOf(record)).toISOString().replace('T', ' ').replace('Z', ''),
      printable(store),
      printable(whoText(record)),
      printable([record.call, record.operation].filter((text) => text !== undefined).join(' ') || '-'),
      printable(changesText(record.changes)),
      printable(record.why ?? '-'),
    ]),
    layout,
  )
}

/** `alice (region-operator)`. */
export const whoText = ({ by, role, server }: AuditRecord): string =>
  `${by ?? server}${role === undefined ? '' : ` (${role})`}`

export const logText = ({ server, store, says }: AuditFinding): string => `${server}, log ${store}: ${says}`

export function verifiedLines(verdict: AuditResult, layout: Layout): string[] {
  const { copies, findings, unchecked, silent, former, gaps, signatures } = verdict
  const unprotected = [...Map.groupBy(copies, ({ store }) => store).values()].flatMap((own) =>
    own.length === 1 ? own : [],
  )
  return [
    ...tableLines(
      [
        { title: 'server' },
        { title: 'log' },
        { title: 'lines', align: 'right' },
        { title: 'in checkpoints', align: 'right' },
      ],
      copies.map(({ server, store, lines, signed }) => [
        printable(server),
        printable(store),
        String(lines),
        String(signed),
      ]),
      layout,
    ),
    ...silent.map((address) => layout.paint('bad', printable(`${address} gave no answer: its logs were not checked`))),
    ...[...findings, ...unchecked].map((each) => layout.paint('bad', printable(logText(each)))),
    ...former.map(({ server, store }) =>
      printable(`${server} has left the cluster: its log of ${store} was not checked`),
    ),
    ...gaps.map((gap) => printable(gapText(gap))),
    ...unprotected.map(({ store, signed }) =>
      printable(`only one server has the log of ${store}: a change or cut after line ${signed} cannot be noticed yet`),
    ),
    signatures === 0 ? 'no signature was verified' : `${counted(signatures, 'signature')} verified`,
    conclusion(verdict),
  ]
}

function conclusion({ findings, unchecked, silent, unlisted }: AuditResult): string {
  if (findings.length > 0) return 'somebody has changed these logs, or a disk has lost data'
  if (unchecked.length + silent.length > 0)
    return 'not verified: no change was found, but not everything could be checked'
  if (unlisted) return 'no change was found. The export has no export.json, so a cut of all logs would not be noticed'
  return 'nothing was removed, changed or moved'
}
