import { formatToken, MeridianError, tokensEqual } from '@meridian/topology'
import type { NodeId, Token } from '@meridian/topology'
import { checkPromise, highestTold } from './check-promise.ts'
import type { ShardRecord } from './shard-record.ts'

type Told = Pick<ShardRecord, 'token' | 'role' | 'leader' | 'ownerToken' | 'ownerLeader'>

/** Who leads a shard under which token, newest first. In a standby region these are leaders in the owner region. */
export type ToldLeaders = readonly { readonly token: Token; readonly leader: NodeId }[]

/** A leader that was replaced may go on until the next one has sealed. Those before it have no need to. */
const LEADERS_MAX = 2

/** Adds the leader that a record names. */
export function withLeaderOf(known: ToldLeaders, record: Told): ToldLeaders {
  const [token, leader] =
    record.role === 'owner' ? [record.token, record.leader?.nodeId] : [record.ownerToken, record.ownerLeader]
  if (token === undefined || leader === undefined) return known
  return [{ token, leader }, ...known.filter((each) => !tokensEqual(each.token, token))].slice(0, LEADERS_MAX)
}

/**
 * Refuses a seal or append with a token that the replica would accept, unless its region has named the sender as the leader
 * under that token. Call it in the turn in which the replica handles the request.
 *
 * @throws MeridianError FORBIDDEN
 */
export function checkLeader(
  {
    newest,
    leaders,
    promised,
  }: { readonly newest: Told | undefined; readonly leaders: ToldLeaders; readonly promised: Token },
  from: string,
  token: Token,
): void {
  const leader = leaders.find((each) => tokensEqual(each.token, token))?.leader
  if (leader === from) return
  // The replica refuses these itself, and its answer tells an old leader that it was replaced.
  const promise = checkPromise(promised, token, newest && highestTold(newest))
  if (promise === 'refused' || promise === 'untold') return
  throw new MeridianError(
    'FORBIDDEN',
    `${from || 'nobody'} does not lead the shard under ${formatToken(token)}: ${leader ?? 'no known node'} does`,
  )
}
