/** So many nodes may connect at once: their handshakes delay no renewal for long. */
const AT_ONCE = 20
/** A server needs about a third of this for a handshake and the first calls, ms. */
const MS_PER_NODE = 10
/** In a rolling restart that server has just started, and is slower. So the first nodes get more time. */
const COLD = { nodes: 300, msPerNode: 30 }

/** The time over which so many nodes should spread their connections to other servers, ms. */
export function spreadMsFor(nodes: number): number {
  const paced = Math.max(0, nodes - AT_ONCE)
  return MS_PER_NODE * paced + COLD.msPerNode * Math.min(paced, COLD.nodes)
}
