import { markup, trusted } from '@meridian/tax/page'
import type { DrillResult } from '../drill-result.ts'
import { printableResult } from '../printable-result.ts'
import {
  changesSection,
  claimsSection,
  faultsSection,
  limitsSection,
  runSection,
  startText,
  stepsSection,
} from './evidence-sections.ts'
import { lostSection, objectivesSection, pairsSection, phasesSection } from './measure-sections.ts'
import { note, section, SYMBOLS } from './parts.ts'
import { REPORT_STYLE } from './report-style.ts'
import { movesSection, tenantsSection } from './tenants-section.ts'
import { timeline } from './timeline.ts'
import { writeKindsSection } from './write-kinds-section.ts'

const TITLES = { passed: 'Passed', failed: 'Failed', void: 'Void', stopped: 'Stopped' } as const

/** One HTML file without scripts, which loads no other files. */
export function reportPage(raw: DrillResult): string {
  const result = printableResult(raw)
  const { verdict, why, drill, run } = result
  const sections = [
    objectivesSection(result),
    result.pairs.length === 0 ? null : section('Timeline', timeline(result)),
    phasesSection(result),
    pairsSection(result),
    writeKindsSection(result),
    tenantsSection(raw),
    movesSection(raw),
    result.probed ? null : lostSection(result),
    faultsSection(result),
    claimsSection(result),
    limitsSection(result),
    stepsSection(result),
    changesSection(result),
    runSection(result),
  ]
  return markup`<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width,initial-scale=1"><meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'"><title>${TITLES[verdict]}: drill ${drill.name} in ${run.region}, ${startText(run)}</title><style>${trusted(REPORT_STYLE)}</style></head>
<body><main><header><p class="over"><span>Meridian · failover drill ${run.setting === 'lab' ? 'in a lab' : 'on a deployment'}</span><span>${startText(run)}</span></p>
<h1>${drill.name} <span>in ${run.region}</span></h1>${drill.description === '' ? null : note(drill.description)}
<div class="verdict ${verdict}"><b>${SYMBOLS[verdict]} ${TITLES[verdict]}</b><p>${why}</p></div></header>
${sections}</main></body></html>
`.markup
}
