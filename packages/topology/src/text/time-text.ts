import { invalidField } from '../errors.ts'
import { quoted } from './text.ts'

const RFC_3339 = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?(?:Z|[+-]\d\d:\d\d)$/i

/** The time in a field of a request, ms since 1970. @throws MeridianError INVALID_ARGUMENT */
export function wallMsIn(field: string, text: string): number {
  const day = RFC_3339.exec(text)?.[1]
  const wallMs = Date.parse(text.toUpperCase().replace(' ', 'T'))
  // Date.parse takes February 30 for a day in March.
  if (day !== undefined && !Number.isNaN(wallMs) && new Date(day).toISOString().startsWith(day)) return wallMs
  throw invalidField(
    field,
    `${field}: ${quoted(text)} is not a time with a zone: write 2027-03-01T18:00:00Z or 2027-03-01T19:00+01:00`,
  )
}
