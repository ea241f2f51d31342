/** So many nodes may connect at once: their handshakes delay no renewal for long. */
const AT_ONCE = 100
/** A server needs about a third of this for a handshake and the first calls, ms. */
const MS_PER_NODE = 10

/** The time over which so many nodes should spread their connections to other servers, ms. */
export const spreadMsFor = (nodes: number): number => MS_PER_NODE * Math.max(0, nodes - AT_ONCE)
