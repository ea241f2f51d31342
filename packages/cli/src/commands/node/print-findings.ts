import type { Finding } from '@meridian/agent/fence-check'
import { EXIT_CODES } from '@meridian/protocol'
import { counted } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import type { Tone } from '../../print/paint.ts'
import { tableLines } from '../../print/table.ts'

const TONES: Readonly<Record<Finding['verdict'], Tone>> = { kept: 'good', broken: 'bad', skipped: 'faint' }

/** Shows which rules a node keeps, and exits with 6 if it breaks one. @param about more fields of the JSON */
export function showFindings(context: CommandContext, about: object, findings: readonly Finding[]): void {
  const count = (wanted: Finding['verdict']): number => findings.filter(({ verdict }) => verdict === wanted).length
  const [kept, broken, skipped] = [count('kept'), count('broken'), count('skipped')]
  context.terminal.show(
    () => ({ ...about, kept, broken, skipped, findings }),
    () => [
      ...tableLines(
        [{ title: 'rule' }, { title: '' }, { title: 'says', wrap: true }, { title: 'seen', wrap: true }],
        findings.map(({ rule, text, verdict, seen }) => [
          rule,
          { text: verdict, tone: TONES[verdict] },
          text,
          printable(seen),
        ]),
        context.terminal.layout,
      ),
      `${counted(kept, 'rule')} kept, ${broken} broken, ${skipped} skipped`,
    ],
  )
  if (broken > 0) context.exitWith(EXIT_CODES.findings)
}
