import type { ExplainResponse } from '@meridian/protocol'
import { formatMs } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { timeJson } from '../../print/operations.ts'
import { rowsShown, tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

/** Decisions shown on a terminal; `--json` prints all. */
const DECISIONS_MAX = 20

export function explanationJson({ findings, decisions }: ExplainResponse) {
  return { findings, decisions: decisions.map(({ wallMs, ...rest }) => ({ time: timeJson(wallMs), ...rest })) }
}

/** @param wallMs current time, to compute ages */
export function explanationLines({ findings, decisions }: ExplainResponse, wallMs: number, layout: Layout): string[] {
  const facts = tableLines(
    [{ title: 'about' }, { title: 'now', wrap: true }],
    findings.map(({ about, says }) => [printable(about), printable(says)]),
    layout,
  )
  if (decisions.length === 0) return facts
  const shown = decisions.slice(-rowsShown(layout, DECISIONS_MAX))
  const lately = tableLines(
    [
      { title: 'ago', align: 'right' },
      { title: 'decided', wrap: true },
      { title: 'because', wrap: true },
    ],
    shown.map(({ wallMs: atMs, what, why }) => [
      formatMs(Math.max(0, wallMs - Number(atMs))),
      printable(what),
      printable(why),
    ]),
    layout,
  )
  return [...facts, '', ...lately]
}
