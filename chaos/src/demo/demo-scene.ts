import { Scene } from '@meridian/drill/run/scene'
import type { SceneOptions } from '@meridian/drill/run/scene'
import { placeKey } from '../cities/place.ts'
import { clientIn } from './demo-context.ts'
import type { DemoContext } from './demo-context.ts'
import { ServedWatch } from './served-watch.ts'
import type { KnownShard } from './shards.ts'

/** Opens a scene about these shards, and records its faults. Play it at once: the times of `watch` count from `begunNs`. */
export async function demoScene(
  context: DemoContext,
  name: string,
  shards: readonly KnownShard[],
  regions: Pick<SceneOptions, 'region' | 'heir'>,
): Promise<{ scene: Scene; watch: ServedWatch; begunNs: number }> {
  const { world, recorder } = context
  const begin: SceneOptions['faults']['begin'] = async (fault, forMs) => {
    const node = world.regions.flatMap(({ nodes }) => nodes).find(({ id }) => id === fault.id)
    const target = node?.processName ?? fault.region
    recorder.record({ kind: 'fault', fault: fault.kind, target })
    const started = await world.faults.begin(fault, forMs)
    return {
      end: (signal) => {
        recorder.record({ kind: 'fault', fault: fault.kind === 'kill' ? 'restart' : 'resume', target })
        return started.end(signal)
      },
    }
  }
  const scene = await Scene.open(name, {
    ...context,
    ...regions,
    client: clientIn(context, regions.heir ?? regions.region).client,
    keys: shards.map(({ anchor }) => placeKey(anchor)),
    unserved: () => watch.poll(),
    faults: { begin },
  })
  const begunNs = recorder.now()
  const watch = new ServedWatch(recorder, shards, begunNs)
  return { scene, watch, begunNs }
}
