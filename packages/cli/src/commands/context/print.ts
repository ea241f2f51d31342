import type { Contexts, NamedContext } from '../../connection/contexts-file.ts'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

export const contextJson = ({ name, servers, nats, tls, data }: NamedContext) => ({ name, servers, nats, tls, data })

export function contextLines({ current, contexts }: Contexts, layout: Layout): string[] {
  if (contexts.length === 0) return ['no contexts; to add one, see: meridian help context add']
  return tableLines(
    [{ title: 'current' }, { title: 'name' }, { title: 'cluster', wrap: true }, { title: 'certificate', wrap: true }],
    contexts.map(({ name, servers, data, tls }) => [
      name === current ? '*' : '',
      name,
      printable(data ?? servers.join(', ')),
      printable(tls ?? '-'),
    ]),
    layout,
  )
}

export function contextPage(context: NamedContext): string[] {
  return Object.entries(contextJson(context)).map(([key, value]) =>
    printable(`${key.padEnd(9)}${[value ?? []].flat().join(', ') || '-'}`),
  )
}
