import type { Member } from '@meridian/protocol'

/** A member of the global tier whose region has no servers. */
export type Witness = Pick<Member, 'name' | 'hasVote' | 'works'>

/** What one region says about the members of its two etcd clusters. A field is missing if that is not known. */
export interface Members {
  /** Members of either etcd that do not answer this region, or know no leader. */
  readonly membersDown?: readonly string[] | undefined
  /** The peer URLs of members that were added, and have never started. They have no vote, so no majority needs them. */
  readonly membersJoining?: readonly string[] | undefined
  /** The regions that vote in the global tier. */
  readonly voters?: readonly string[] | undefined
  readonly witnesses?: readonly Witness[] | undefined
}

/** @param regions the regions that have servers; empty if they are not known */
export function membersFrom(
  { global, regional = [] }: Partial<Record<'global' | 'regional', readonly Member[] | undefined>>,
  regions: readonly string[],
): Members {
  // etcd learns the name of a member at its first start.
  const isJoining = ({ name, hasVote }: Member): boolean => name === '' && !hasVote
  const silent = [...(global ?? []), ...regional].filter(({ works }) => !works)
  const witnesses = global?.filter(({ name }) => name !== '' && !regions.includes(name))
  return {
    membersDown: silent.filter((member) => !isJoining(member)).map(({ name, peerUrl }) => name || peerUrl),
    membersJoining: silent.filter(isJoining).map(({ peerUrl }) => peerUrl),
    voters: global?.flatMap(({ name, hasVote }) => (hasVote ? name : [])),
    witnesses:
      regions.length === 0 ? undefined : witnesses?.map(({ name, hasVote, works }) => ({ name, hasVote, works })),
  }
}

export function witnessText({ name, hasVote, works }: Witness): string {
  const state = !works ? 'its etcd is down' : hasVote ? 'votes in the global tier' : 'no vote in the global tier yet'
  return `${name} has no servers, and ${state}`
}

/** What a loss would stop while the global tier has fewer than three voters; undefined with more, or if they are not known. */
export function fewVotersText(voters: readonly string[] | undefined): string | undefined {
  const [first, second, third] = voters ?? []
  if (first === undefined || third !== undefined) return undefined
  const loss =
    second === undefined
      ? `${first} has the only voter of the global tier. If ${first} is lost`
      : `The global tier has two voters, ${first} and ${second}. If either is lost`
  return `${loss}, no region can take over, and writes may stop in all regions. Three voters survive the loss of one: let regions or a witness join.`
}
