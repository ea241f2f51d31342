import type { NodeEpoch, NodeId, NodeRecord } from '@meridian/topology'
import { isExcessive } from './brake.ts'
import type { RenewedLife } from './renewals.ts'

/** A life whose stream of assignments broke, and that has answered no probe since. */
export interface LostLife extends RenewedLife {
  /** A probe was refused. That proves nothing: a firewall refuses in the same way as a host whose process is dead. */
  readonly isRefused: boolean
}

/** Which nodes rely on their leases, by the renewals that reached this controller. It changes in place. */
export class LeaseUse {
  readonly #uses = new Map<NodeId, { readonly nodeEpoch: NodeEpoch; forgoes: boolean; reliedMs: number }>()

  /** Call it before the renewal is committed. */
  renewed({ nodeId, nodeEpoch }: RenewedLife, forgoes: boolean, nowMs: number): void {
    let use = this.#uses.get(nodeId)
    if (use !== undefined && use.nodeEpoch > nodeEpoch) return
    if (use?.nodeEpoch !== nodeEpoch) this.#uses.set(nodeId, (use = { nodeEpoch, forgoes, reliedMs: -Infinity }))
    use.forgoes = forgoes
    if (!forgoes) use.reliedMs = nowMs
  }

  /** Whether this life forgoes its leases, and each one that it asked this controller for has run out. */
  isFree({ nodeId, nodeEpoch }: RenewedLife, nowMs: number, waitMs: number): boolean {
    const use = this.#uses.get(nodeId)
    return use?.nodeEpoch === nodeEpoch && use.forgoes && nowMs - use.reliedMs >= waitMs
  }
}

export interface LossSight {
  readonly lost: readonly LostLife[]
  readonly nodes: ReadonlyMap<NodeId, NodeRecord>
  /** How many nodes are silent for W_N, and how many were declared dead within the last W_N. */
  readonly silent: number
  readonly fallen: number
  /** See `LeaseUse.isFree`. */
  readonly isFree: (life: RenewedLife) => boolean
}

/**
 * The nodes that may be declared dead before they were silent for W_N (R25). None if so many are lost that the fault may be one of
 * the network or of this server. Then their silence decides, and the brake.
 */
export function diesEarly({ lost, nodes, silent, fallen, isFree }: LossSight): NodeRecord[] {
  const suspects = lost.flatMap((life) => {
    const node = nodes.get(life.nodeId)
    return node?.status === 'up' && node.nodeEpoch === life.nodeEpoch ? [{ node, life }] : []
  })
  const dead = suspects.filter(({ life }) => life.isRefused && isFree(life)).map(({ node }) => node)
  if (dead.length === 0) return []
  const members = [...nodes.values()].filter(({ duty }) => duty !== 'decommissioned')
  const up = members.filter(({ status }) => status === 'up').length
  const gone = suspects.length + silent
  const leavesMajority = 2 * (up - gone) > members.length
  return leavesMajority && !isExcessive(gone + fallen, up + fallen) ? dead : []
}
