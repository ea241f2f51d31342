import { messageOf } from '@meridian/topology'
import { union } from '../db/key-sets.ts'
import { tenantBounds } from '../db/keys.ts'
import { memo } from '../db/memo.ts'
import type { KeyType } from '../db/keys.ts'
import type { Watch } from '../pulse/watch.ts'
import type { Assignment } from '../streams/plan/step.ts'
import type { AgentRun } from './agent-run.ts'
import type { Feature } from './features.ts'

const PAUSE_MS = 200

/** As JSON, which can be compared. */
const boundsOf = memo((assignments: readonly Assignment[], type: KeyType): string =>
  JSON.stringify(tenantBounds(type, union(assignments.filter((each) => each.isRestricted)))),
)

const STORE = 'update meridian.restricted set bounds = $1 where bounds <> $1'

/**
 * Tells the fence which tenants have a residency rule, so that it lets none of their rows become global. A standby keeps the
 * list too, because it may become their owner.
 */
export function restrictedTenants(run: AgentRun): Feature {
  const { session } = run
  let failure: string | undefined
  const bounds = (): string | undefined => run.assignments && boundsOf(run.assignments, session.state.keyType)
  const watch: Watch = {
    name: 'the restricted tenants',
    inputs: [],
    memory: bounds,
    pauseMs: () => PAUSE_MS,
    poll: async () => {
      const wanted = bounds()
      if (wanted === undefined) return 'settled'
      failure = await session.forSteps
        .use((db) => db.query(STORE, [JSON.parse(wanted)]))
        .then(() => undefined, messageOf)
      return failure === undefined ? 'settled' : 'unfinished'
    },
  }
  return { watches: [watch], breaches: () => [failure && `the fence cannot learn the residency rules: ${failure}`] }
}
