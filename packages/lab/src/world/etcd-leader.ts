import { silentLogger, systemClock } from '@meridian/loop'
import type { TlsIdentity } from '@meridian/loop'
import { openEtcdStore } from '@meridian/store/etcd'
import type { Store } from '@meridian/store'
import { isMeridianError, MeridianError } from '@meridian/topology'

export interface EtcdMember {
  /** Name for messages. */
  readonly name: string
  /** `http://host:port` */
  readonly clientUrl: string
  /** Needed for https. */
  readonly tls?: TlsIdentity | undefined
}

/** A member's own id and the id of the leader it follows. */
export interface EtcdMemberStatus extends EtcdMember {
  readonly memberId: string
  /** Undefined when it has no leader. */
  readonly leaderId: string | undefined
}

const STATUS_MS_MAX = 2_000

/** An etcd client for exactly these members, not over the WAN. */
export function openMembers(
  members: readonly Pick<EtcdMember, 'clientUrl' | 'tls'>[],
  requestTimeoutMs: number,
): Promise<Store> {
  const endpoints = members.map(({ clientUrl }) => clientUrl)
  return openEtcdStore({ endpoints, tls: members[0]?.tls, clock: systemClock, log: silentLogger, requestTimeoutMs })
}

/** Status of the members that answer. */
export async function etcdStatuses(members: readonly EtcdMember[]): Promise<EtcdMemberStatus[]> {
  const asked = members.map(async (member): Promise<EtcdMemberStatus[]> => {
    await using store = await openMembers([member], STATUS_MS_MAX)
    try {
      const { memberId, leader } = await store.status()
      return [{ ...member, memberId, leaderId: leader }]
    } catch (error) {
      // A dead or paused member does not count; the majority is computed over all members.
      if (isMeridianError(error, 'UNAVAILABLE')) return []
      throw error
    }
  })
  return (await Promise.all(asked)).flat()
}

/**
 * The leader: it reports itself as leader, and a majority of all members follows it.
 *
 * @throws MeridianError UNAVAILABLE when there is no such leader, with the view of each member.
 */
export function leaderAmong(found: readonly EtcdMemberStatus[], memberCount: number): EtcdMemberStatus {
  const leader = found.find((member) => {
    const followers = found.filter((each) => each.leaderId === member.memberId).length
    return member.leaderId === member.memberId && followers > memberCount / 2
  })
  if (leader !== undefined) return leader
  const name = (id = 'nobody') => found.find((member) => member.memberId === id)?.name ?? id
  const views = found.map((member) => `${member.name} follows ${name(member.leaderId)}`)
  const silent = 'a member answers only once it has reached the others, so check the logs of etcd and of the WAN'
  throw new MeridianError(
    'UNAVAILABLE',
    `no leader: ${found.length} of ${memberCount} members answer; ${views.join(', ') || silent}`,
  )
}
