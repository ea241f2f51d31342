import type { Schemas } from '../../api/client.ts'
import { counted, duration } from '../../ui/format.ts'

/** PostgreSQL tells a lag in time, and data nodes tell it in entries. */
export function lagText({ lagEntries, lagMs }: Pick<Schemas['RangeCopy'], 'lagEntries' | 'lagMs'>): string {
  if (lagMs !== undefined) return duration(lagMs)
  if (lagEntries === undefined) return 'not known'
  return Number(lagEntries) === 0 ? 'none' : counted(lagEntries, 'entry', 'entries')
}
