import { counted } from '@meridian/topology'
import type { SchemaAdvice } from './gen/meridian/tax/v1/tenant_tax.ts'

const NAMED_MAX = 10

/** Describes changes of the schema, as `meridian tax statements` and the dry run of a move print them. */
export function adviceLines(advice: readonly SchemaAdvice[]): string[] {
  const lines = advice
    .slice(0, NAMED_MAX)
    .flatMap(({ remedy, statements, calls }) => [
      `advice for ${counted(statements, 'statement')} with ${counted(calls, 'call')}: ${remedy?.text}`,
      ...(remedy?.tables ?? []).map(({ name, columns }) => `  ${name}: ${columns.join(', ')}`),
      `  ${remedy?.command}`,
    ])
  const more = advice.length - NAMED_MAX
  return more > 0 ? [...lines, `and ${counted(more, 'smaller change')}, which --json lists`] : lines
}
