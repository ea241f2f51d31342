import { formatToken, MeridianError, tokensEqual } from '@meridian/topology'
import type { Token } from '@meridian/topology'
import type { ShardRecord } from './shard-record.ts'

/**
 * Refuses a node that uses the token of another leader. In a standby region that is the leader in the owner region.
 *
 * @throws MeridianError FORBIDDEN
 */
export function checkLeader(
  newest: Pick<ShardRecord, 'token' | 'role' | 'leader' | 'ownerToken' | 'ownerLeader'> | undefined,
  from: string,
  token: Token,
): void {
  const [told, leader] =
    newest?.role === 'owner' ? [newest.token, newest.leader?.nodeId] : [newest?.ownerToken, newest?.ownerLeader]
  if (told === undefined || leader === undefined || !tokensEqual(told, token) || leader === from) return
  throw new MeridianError(
    'FORBIDDEN',
    `${from || 'nobody'} does not lead the shard under ${formatToken(token)}: ${leader} does`,
  )
}
