import { compareTokens } from '@meridian/topology'
import type { ReplicaEvent, ReplicaState } from './replica-state.ts'
import type { Turn } from './turn.ts'

/**
 * Begins a shard that was cut out of another one, with a copy of that one's log and of its values for `keys` (L9). The
 * log stays whole, so it matches those of the other replicas, however far each of them was. So do the sessions: a retry
 * of a write is recognised in each part.
 */
export function onInherit(
  state: ReplicaState,
  turn: Turn,
  { origin, originId, keys }: ReplicaEvent & { kind: 'inherit' },
): void {
  if (state.log.lastIndex > 0 || origin.log.lastIndex === 0) return
  state.keys = keys
  state.log = origin.log.copy()
  state.shard = origin.shard.part(state.bounds, keys)
  state.commitIndex = origin.commitIndex
  state.incoming = undefined
  // Not the promise that ended the origin: another part may have been told of first, under a later generation.
  if (compareTokens(state.log.last.token, state.promised) > 0) state.promised = state.log.last.token
  turn.staged = { kind: 'inherit', originId, keys, promised: state.promised }
  turn.writes = true
}
