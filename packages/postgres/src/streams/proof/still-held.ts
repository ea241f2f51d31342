import type { KeyRange, NodeId } from '@meridian/topology'
import { common } from '../../db/key-sets.ts'
import { OUTDATED_PLAN } from '../../stored/sql/copy-sql.ts'
import type { DatabaseState } from '../../stored/state.ts'
import type { Facts } from '../plan/step.ts'

// Keeps an agent from deleting rows because of an outdated poll. The planner allows a deletion when other databases have the
// rows, but the step may run much later: a new copy first waits for every open transaction at its source. If one of those
// databases is restored from a backup meanwhile, the rows may be the last copy. A restore is a new boot (run of the server), so
// the step polls again just before it deletes, and gives up if a boot has changed.

/** The result of a poll. A string says why the database does not answer. */
type Polled = DatabaseState | string | undefined

/** The id of a database's running boot. Undefined if the database does not answer, or no agent has recorded that boot yet. */
const bootOf = (state: Polled): string | undefined =>
  typeof state === 'object' && state.standing !== 'unrecorded'
    ? state.boots.find(({ endedMs }) => endedMs === null)?.id
    : undefined

/** The databases that may have vouched for rows in a plan. */
export const vouchers = (peers: Facts['peers']): NodeId[] =>
  [...peers].filter(([, state]) => bootOf(state) !== undefined).map(([node]) => node)

export const isSameBoot = (planned: Polled, now: Polled): boolean => bootOf(planned) === bootOf(now)

/** Whether the database has given up rows of these keys that it may delete only because another one has them. */
export const reliesOnPeers = ({ copies }: DatabaseState, keys: readonly KeyRange[]): boolean =>
  common(copies, keys).some((copy) => copy.state === 'void' && copy.was !== undefined)

/**
 * Fails as an outdated plan, which is made again at once, if a database has restarted or stopped answering since the plan.
 *
 * @param peers the states from which the step was planned
 * @param poll begins a new poll
 */
export async function confirmBoots(peers: Facts['peers'], poll: (node: NodeId) => Promise<Polled>): Promise<void> {
  const confirm = async (node: NodeId): Promise<void> => {
    if (isSameBoot(peers.get(node), await poll(node))) return
    const message = `the database of ${node} has restarted or stopped answering since this step was planned`
    throw Object.assign(new Error(message), { code: OUTDATED_PLAN })
  }
  await Promise.all(vouchers(peers).map(confirm))
}
