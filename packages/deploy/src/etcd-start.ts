import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { systemClock } from '@meridian/loop'
import { textAt } from './probes.ts'
import type { EtcdPlace } from './region-folder.ts'
import { etcdCertificate } from './tls-folder.ts'

/** Pause before the other members are asked again, ms. */
const AGAIN_AFTER_MS = 1000

/** A member of an etcd cluster, as the other members tell it on their peer port. */
export interface ToldMember {
  /** Absent until a member that was added to a running cluster starts. */
  readonly name?: string
  readonly peerURLs: readonly string[]
  /** Absent until the member has started once. */
  readonly clientURLs?: readonly string[]
}

type Variables = EtcdPlace['variables']

/** The variables to set in addition to those of the files, or why the cluster would refuse the member now. */
export type MemberStart = { readonly variables: Variables } | { readonly refused: string }

/**
 * How an etcd member without data has to start. The files say `new`, which is right for the first start of a cluster. A
 * member that is added later joins the cluster that is there. If its file says `existing`, it does not start alone: two such
 * members would be the majority of a second cluster. Pure.
 *
 * @param told the members that each other member tells; empty if none answers
 */
export function startOfMember(variables: Variables, told: readonly (readonly ToldMember[])[]): MemberStart {
  const { ETCD_NAME: name = '', ETCD_INITIAL_ADVERTISE_PEER_URLS: peerUrl = '' } = variables
  const isOwn = ({ peerURLs }: ToldMember): boolean => peerURLs.includes(peerUrl)
  const members = told.find((each) => each.some(isOwn)) ?? told[0]
  const joins = variables['ETCD_INITIAL_CLUSTER_STATE'] === 'existing'
  if (members === undefined)
    return joins ? { refused: `etcd member ${name} joins a cluster, and no member of it answers` } : { variables: {} }
  const own = members.find(isOwn)
  const cluster = members.map((member) => member.name ?? '(new)').join(', ')
  if (own === undefined) {
    if (joins) return { refused: `etcd member ${name} starts when its cluster (${cluster}) has added it` }
    return {
      refused:
        `etcd member ${name} is not in its cluster (${cluster}) yet: run "meridian region join" for a new region, or ` +
        '"meridian region replace" for a new machine',
    }
  }
  if (own.name === undefined) {
    const initial = members.flatMap((member) =>
      member.peerURLs.map((url) => `${member === own ? name : member.name}=${url}`),
    )
    return { variables: { ETCD_INITIAL_CLUSTER: initial.join(','), ETCD_INITIAL_CLUSTER_STATE: 'existing' } }
  }
  // All members of a new cluster know each other by name before they have started.
  if ((own.clientURLs ?? []).length === 0) return { variables: joins ? { ETCD_INITIAL_CLUSTER_STATE: 'new' } : {} }
  return {
    refused: `etcd member ${name} has lost its data, and its cluster (${cluster}) still counts on it: run "meridian region replace"`,
  }
}

/**
 * The variables with which a member has to start. Asks the other members if it has no data yet, and waits as long as they
 * would refuse it.
 *
 * @param variables those of its file
 * @param dataDir its own folder
 * @param onWait gets the reason once
 */
export async function memberVariables(
  variables: Variables,
  dataDir: string,
  onWait: (why: string) => void,
  signal?: AbortSignal,
): Promise<Variables> {
  if (existsSync(join(dataDir, 'member'))) return variables
  const own = variables['ETCD_INITIAL_ADVERTISE_PEER_URLS']
  const peers = (variables['ETCD_INITIAL_CLUSTER'] ?? '')
    .split(',')
    .map((member) => member.slice(member.indexOf('=') + 1))
    .filter((url) => url !== '' && url !== own)
  for (let waits = false; ; waits = true) {
    const answers = await Promise.all(peers.map((url) => textAt(`${url}/members`, etcdCertificate(variables))))
    const told = answers.flatMap((text) => (text === undefined ? [] : [JSON.parse(text) as readonly ToldMember[]]))
    const start = startOfMember(variables, told)
    if ('variables' in start) return { ...variables, ...start.variables }
    if (!waits) onWait(start.refused)
    await systemClock.sleep(AGAIN_AFTER_MS, signal)
  }
}
