import type { TlsCostFigures, TlsCostResult } from '../outage/tls-cost.ts'
import { linesOf, runText, speedLine } from '../speed-line.ts'
import { speedTable } from './speed-figures.ts'

const ROWS: readonly (readonly [keyof TlsCostFigures, what: string, unit: string])[] = [
  ['commitP50', 'commit in the etcd of a region, p50', 'ms'],
  ['writeP50', 'write of one key, p50', 'ms'],
  ['readP50', 'read of one key, p50', 'ms'],
  ['lookupP50', 'route, asked of a region server, p50', 'ms'],
  ['routeNs', 'route, from the map in memory', 'ns'],
  ['start', 'start of the cluster', 'ms'],
]

/** The figures of `meridian bench tls`. @param jsonl its results file; undefined when there is none */
export function tlsFigures(jsonl: string | undefined): string {
  if (jsonl === undefined) return 'Not measured yet: `./meridian bench tls`.'
  const { run, lines } = linesOf<TlsCostResult>(jsonl, 'tls-cost-summary')
  const rows = lines.flatMap(({ plain, tls }) =>
    ROWS.map(([name, what, unit]) => speedLine(what, unit, tls[name], undefined, ['plain text', plain[name]])),
  )
  return `${runText(run)}\n\n${speedTable(rows)}`
}
