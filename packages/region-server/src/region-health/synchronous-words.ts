import type { SynchronousRecord } from '@meridian/global'
import { counted, formatPlace } from '@meridian/topology'
import type { PoolName, RangeDescriptor, RegionId } from '@meridian/topology'
import { impairment } from './impairments.ts'
import type { Impairment } from './impairments.ts'

/** The ranges of a region that synchronous mode keeps from an automatic takeover. One line for each database. */
export function synchronousWords(
  region: RegionId,
  open: readonly RangeDescriptor[],
  recordOf: (pool: PoolName | undefined) => SynchronousRecord | undefined,
): Impairment[] {
  return [...Map.groupBy(open, ({ pool }) => pool)].flatMap(([pool, ranges]) => {
    const record = recordOf(pool)
    if (record === undefined) return []
    const { standby = 'its synchronous standby', inStep } = record
    const [first, ...more] = ranges.filter(
      ({ standbys }) => inStep === undefined || (standbys.length > 0 && !standbys.includes(inStep)),
    )
    if (first === undefined) return []
    const which = `${formatPlace(first)}${more.length === 0 ? '' : ` and ${counted(more.length, 'other range')}`}`
    const why = inStep === undefined ? `${standby} is not in step` : `${inStep}, for which commits wait, is no standby`
    return impairment(
      'not-in-step',
      `${which} would not be taken over automatically: ${why}. If ${region} is lost, meridian region failover accepts the loss`,
    )
  })
}
