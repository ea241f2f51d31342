import type { NodeView } from './view.ts'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

type ShownNode = Omit<NodeView, 'status'> & { readonly status: NodeView['status'] | 'unknown' }

export function nodeJson(view: ShownNode) {
  const { nodeId: node, region, zone, labels = {}, address, capacity, status, duty, shardsLed, shardsHeld } = view
  const { pool, abilities, clientAddress } = view
  const version = view.version ?? null
  return {
    node,
    region,
    zone,
    labels,
    address,
    capacity,
    status,
    duty,
    shardsLed,
    shardsHeld,
    version,
    ...(pool && { pool, abilities }),
    ...(clientAddress && { clientAddress }),
  }
}

export function nodeLines(nodes: readonly ShownNode[], layout: Layout): string[] {
  if (nodes.length === 0) return ['no nodes']
  const anyPool = nodes.some(({ pool }) => pool !== undefined)
  return tableLines(
    [
      { title: 'node', wrap: true },
      { title: 'region', wrap: true },
      { title: 'zone', wrap: true },
      { title: 'status' },
      { title: 'duty' },
      { title: 'leads', align: 'right' },
      { title: 'holds', align: 'right' },
      { title: 'version' },
      ...(anyPool ? [{ title: 'pool' }] : []),
    ],
    nodes.map((node) => [
      node.nodeId,
      node.region,
      node.zone,
      { text: node.status, tone: node.status === 'up' ? 'good' : 'bad' },
      node.duty,
      String(node.shardsLed),
      String(node.shardsHeld),
      printable(node.version ?? '-'),
      ...(anyPool ? [node.pool ?? '-'] : []),
    ]),
    layout,
  )
}
