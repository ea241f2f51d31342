import { once } from 'node:events'
import { createServer } from 'node:http'

export interface CollectedSpan {
  readonly traceId: string
  readonly spanId: string
  /** Absent for the first span of a trace. */
  readonly parentSpanId?: string
  readonly name: string
  readonly startTimeUnixNano: string
  readonly endTimeUnixNano: string
  /** Which process it is from. */
  readonly process: string
  readonly facts: Readonly<Record<string, unknown>>
}

export interface TraceCollector extends AsyncDisposable {
  /** For OTEL_EXPORTER_OTLP_ENDPOINT. */
  readonly url: string
  readonly spans: readonly CollectedSpan[]
}

interface Attribute {
  readonly key: string
  readonly value: Readonly<Record<string, unknown>>
}

interface ExportRequest {
  readonly resourceSpans: readonly {
    readonly resource: { readonly attributes: readonly Attribute[] }
    readonly scopeSpans: readonly {
      readonly spans: readonly (Omit<CollectedSpan, 'process' | 'facts'> & {
        readonly attributes: readonly Attribute[]
      })[]
    }[]
  }[]
}

const factsOf = (attributes: readonly Attribute[]) =>
  Object.fromEntries(attributes.map(({ key, value }) => [key, Object.values(value)[0]]))

/** Receives what OpenTelemetry exporters send, as JSON over HTTP. */
export async function startTraceCollector(): Promise<TraceCollector> {
  const spans: CollectedSpan[] = []
  const server = createServer((request, response) => {
    const chunks: Buffer[] = []
    request.on('data', (chunk: Buffer) => chunks.push(chunk))
    request.on('end', () => {
      const { resourceSpans }: ExportRequest = JSON.parse(Buffer.concat(chunks).toString())
      for (const { resource, scopeSpans } of resourceSpans) {
        const process = String(factsOf(resource.attributes)['service.instance.id'])
        for (const { attributes, ...span } of scopeSpans.flatMap((scope) => scope.spans))
          spans.push({ ...span, process, facts: factsOf(attributes) })
      }
      response.setHeader('content-type', 'application/json').end('{}')
    })
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = server.address()
  if (address === null || typeof address === 'string') throw new Error('no port')
  return {
    url: `http://127.0.0.1:${address.port}`,
    spans,
    [Symbol.asyncDispose]: async () => {
      server.closeAllConnections()
      server.close()
      await once(server, 'close')
    },
  }
}

/** The names of the spans that led to this one, from the first of the trace. */
export function pathTo(spans: readonly CollectedSpan[], span: CollectedSpan): readonly string[] {
  const cause = spans.find(({ spanId }) => spanId === span.parentSpanId)
  return cause === undefined ? [span.name] : [...pathTo(spans, cause), span.name]
}

/** Traces as text: each span under the one that caused it. */
export function traceText(spans: readonly CollectedSpan[]): string {
  const startOf = (span: CollectedSpan): bigint => BigInt(span.startTimeUnixNano)
  const inOrder = spans.toSorted((a, b) => Number(startOf(a) - startOf(b)))
  const began = inOrder[0] === undefined ? 0n : startOf(inOrder[0])
  const known = new Set(spans.map(({ spanId }) => spanId))
  const line = (span: CollectedSpan, depth: number): string[] => [
    `${String((startOf(span) - began) / 1_000_000n).padStart(5)} ms  ${'  '.repeat(depth)}${span.name}  (${span.process})`,
    ...inOrder.filter(({ parentSpanId }) => parentSpanId === span.spanId).flatMap((each) => line(each, depth + 1)),
  ]
  return inOrder
    .filter(({ parentSpanId = '' }) => !known.has(parentSpanId))
    .flatMap((span) => line(span, 0))
    .join('\n')
}
