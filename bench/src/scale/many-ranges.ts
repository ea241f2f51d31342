import { OwnershipServiceDefinition } from '@meridian/protocol'
import { keyOfText, keyspaceName, operationId } from '@meridian/topology'
import { distributionOf } from '../distribution.ts'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import type { LargeRegion } from './region.ts'

const KEYSPACE = keyspaceName('many')
const FEW = 400
const PER_SPLIT = 40
const SAMPLES = 100

/** The same operations with 400 ranges, and then with `many`. */
export async function manyRanges(region: LargeRegion, many: number, signal: AbortSignal): Promise<SpeedLine[]> {
  await using client = region.client()
  const { control, calls } = client
  let [operations, ranges] = [0, 1]
  const id = () => operationId(`many-${(operations += 1)}`)
  const startOf = (at: number, end = '') => keyOfText(String(at).padStart(6, '0') + end)
  const medianMs = async (call: (sample: number) => Promise<unknown>): Promise<number> => {
    const tookMs: number[] = []
    for (let sample = 0; sample < 2 * SAMPLES; sample += 1) {
      const beganMs = performance.now()
      await call(sample)
      tookMs.push(performance.now() - beganMs)
    }
    // The first half compiles the code.
    return distributionOf(tookMs.slice(SAMPLES)).p50
  }
  const measured = async (count: number) => {
    for (; ranges < count; ranges += PER_SPLIT) {
      const starts = Array.from({ length: PER_SPLIT }, (_, at) => startOf(ranges + at))
      await control.split(id(), KEYSPACE, starts, [], { signal })
    }
    const any = (sample: number): number => 1 + ((sample * 199) % count)
    const list = { keyspace: KEYSPACE, local: false, limit: FEW, after: undefined }
    return {
      [`list a page of ${FEW}`]: await medianMs(() =>
        calls.of(OwnershipServiceDefinition, { signal }).listRanges(list),
      ),
      split: await medianMs((sample) =>
        control.split(id(), KEYSPACE, [startOf(any(sample), `/${count}`)], [], { signal }),
      ),
      assign: await medianMs((sample) =>
        control.assign(id(), KEYSPACE, [{ start: startOf(any(sample)), owner: region.id, standbys: [] }], [], {
          signal,
        }),
      ),
    }
  }
  await control.createKeyspace(id(), KEYSPACE, region.id, [], { signal })
  const few: Record<string, number> = await measured(FEW)
  return Object.entries(await measured(many)).map(([what, ms]) =>
    speedLine(`${many.toLocaleString('en')} ranges: ${what}`, 'ms', ms, undefined, [`${FEW} ranges`, few[what] ?? 0]),
  )
}
