// Compares the standbys' copies of the global rows, such as users. These rows belong to no tenant. The owner of the first range, the
// home, writes them, and every other range needs them.
//
// Example: eu and ap both have all writes of tenant 42, but eu has not finished its initial copy of the users. If eu took over, the
// tenant would stay closed. So ap is the better standby.
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import type { StandbyFacts } from './takeover-plan.ts'

/** While the home runs, two copies that differ by at most this count as equal, ms. They are not polled at the same instant. */
const BEHIND_MS_MAX = 5000

/** How a standby's global rows compare with those of the other standbys. The texts complete a sentence that begins with the region. */
export interface GlobalRowsVerdict {
  /** Set if the global rows are missing, or far behind those of another standby. */
  readonly doubt?: string
  /** What an operator should know before a failover. It includes the doubt. */
  readonly remark?: string
}

/** Whether the global rows of the keyspace fail over with this range. */
export const isHomeRange = ({ start }: RangeDescriptor): boolean => start === ''

/** Judges the global rows of one of the `standbys`. The verdict is empty if no standby reports any global rows. */
export function judgeGlobalRows(
  range: RangeDescriptor,
  { globalRows, position }: StandbyFacts,
  standbys: readonly { readonly region: RegionId; readonly facts: StandbyFacts }[],
): GlobalRowsVerdict {
  if (globalRows?.missing === true) return doubted('lacks the global rows, and takes no writes until it has them')
  const [newest] = standbys
    .flatMap(({ region, facts }) => {
      const wallMs = facts.globalRows?.wallMs
      return wallMs === undefined ? [] : [{ region, wallMs }]
    })
    .toSorted((a, b) => b.wallMs - a.wallMs)
  if (newest === undefined) return {}
  if (globalRows?.wallMs === undefined) return { remark: 'has not reported the age of its global rows' }
  const behindMs = newest.wallMs - globalRows.wallMs
  const older = `has older global rows than ${newest.region}`
  if (behindMs > BEHIND_MS_MAX) return doubted(older)
  if (!isHomeRange(range) || position?.isStreaming === true) return {}
  return { remark: behindMs > 0 ? older : 'has the newest global rows' }
}

const doubted = (doubt: string): GlobalRowsVerdict => ({ doubt, remark: doubt })
