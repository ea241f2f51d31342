import { once } from 'node:events'
import { createServer } from 'node:http'
import { createServer as createHttp2Server } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { currentTrace, isTracing, traced, tracedFrom } from '@meridian/loop'
import { waitFor } from '@meridian/testkit'
import { afterEach, expect, it, vi } from 'vitest'
import { startTraceCollector } from '../../../tests/support/trace-collector.ts'
import { isTracingWanted } from './tracing-wanted.ts'
import { startTracing } from './tracing.ts'

afterEach(() => {
  vi.unstubAllEnvs()
})

it('nothing is traced unless it is switched on', () => {
  expect(isTracing()).toBe(false)
  expect(traced('a', {}, () => currentTrace())).toBeUndefined()
  expect(tracedFrom(`00-${'1'.repeat(32)}-${'1'.repeat(16)}-01`, 'a', {}, () => currentTrace())).toBeUndefined()
})

it('spans are sent with their causes, also those of other processes, and a loop leaves the trace that began it', async () => {
  await using collector = await startTraceCollector()
  vi.stubEnv('OTEL_EXPORTER_OTLP_ENDPOINT', collector.url)
  const late: unknown[] = []
  let loop: Promise<void> | undefined
  {
    await using _ = startTracing('a1')
    expect(currentTrace()).toBeUndefined()
    await traced('change', { operation: 'o' }, async () => {
      const sent = currentTrace()
      await delay(1)
      tracedFrom(sent, 'answer', {}, () => {
        loop = (async () => {
          await delay(20)
          late.push(currentTrace())
        })()
      })
      await expect(traced('fails', {}, () => Promise.reject(new Error('why')))).rejects.toThrow('why')
    })
    expect(tracedFrom(undefined, 'no cause', {}, () => currentTrace())).toBeUndefined()
    await loop
  }
  expect(late).toEqual([undefined])
  const named = new Map(collector.spans.map((span) => [span.name, span]))
  expect([...named.keys()].toSorted()).toEqual(['answer', 'change', 'fails'])
  const change = named.get('change')
  expect(change).toMatchObject({ process: 'a1', facts: { operation: 'o' } })
  for (const name of ['answer', 'fails'])
    expect(named.get(name)).toMatchObject({ traceId: change?.traceId, parentSpanId: change?.spanId })
})

const stubAll = (variables: Readonly<Record<string, string>>): void => {
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(`OTEL_${name}`, value)
}

it.each([
  [{}, true],
  [{ EXPORTER_OTLP_ENDPOINT: '' }, false],
  [{ EXPORTER_OTLP_ENDPOINT: '', EXPORTER_OTLP_TRACES_ENDPOINT: 'http://c/v1/traces' }, true],
  [{ SDK_DISABLED: 'TRUE' }, false],
  [{ SDK_DISABLED: '1' }, true],
  [{ TRACES_EXPORTER: 'none' }, false],
  [{ TRACES_EXPORTER: 'console, otlp' }, true],
  [{ TRACES_EXPORTER: '' }, true],
])('with a collector and %j, tracing is wanted: %s', (variables, isWanted) => {
  stubAll({ EXPORTER_OTLP_ENDPOINT: 'http://c', ...variables })
  expect(isTracingWanted()).toBe(isWanted)
})

it.each([
  ['', '', ['own', 'caused'], 0],
  ['ALWAYS_OFF', '', [], 0],
  ['parentbased_always_off', '', ['caused'], 0],
  ['traceidratio', '0', [], 0],
  ['parentbased_traceidratio', '0', ['caused'], 0],
  ['traceidratio', 'half', ['own', 'caused'], 1],
  ['xray', '', ['own', 'caused'], 1],
])('the sampler %j with %j records %j, with %i warnings', async (sampler, argument, names, warnings) => {
  await using collector = await startTraceCollector()
  stubAll({ EXPORTER_OTLP_ENDPOINT: collector.url, TRACES_SAMPLER: sampler, TRACES_SAMPLER_ARG: argument })
  const warned: string[] = []
  await using _ = startTracing('a1', (text) => warned.push(text))
  const recorded = [
    traced('own', {}, () => currentTrace() && 'own'),
    tracedFrom(`00-${'1'.repeat(32)}-${'1'.repeat(16)}-01`, 'caused', {}, () => currentTrace() && 'caused'),
  ]
  expect([recorded.filter(Boolean), warned.length]).toEqual([names, warnings])
})

it.each([
  [{ EXPORTER_OTLP_PROTOCOL: 'http/protobuf' }, '/v1/traces application/x-protobuf'],
  [{ EXPORTER_OTLP_PROTOCOL: 'grpc', EXPORTER_OTLP_TRACES_PROTOCOL: 'http/json' }, '/v1/traces application/json'],
  [{ EXPORTER_OTLP_PROTOCOL: 'grpc' }, '/opentelemetry.proto.collector.trace.v1.TraceService/Export application/grpc'],
])('with %j, spans go to %s', async (variables, expected) => {
  const server = expected.endsWith('grpc') ? createHttp2Server() : createServer()
  let seen: string | undefined
  server.on('request', (request, response) => {
    void buffer(request).then((body) => {
      if (body.includes('a change')) seen = `${request.url} ${request.headers['content-type']}`
      return response.end()
    })
  })
  await using stack = new AsyncDisposableStack()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  stack.defer(() => void server.close())
  stubAll({ EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, ...variables })
  {
    await using _ = startTracing('a1')
    traced('a change', {}, () => {})
  }
  expect(await waitFor('the span', () => seen)).toBe(expected)
})

it('a collector that does not answer does not keep the process', async () => {
  vi.stubEnv('OTEL_EXPORTER_OTLP_ENDPOINT', 'http://127.0.0.1:1')
  const beganMs = performance.now()
  {
    await using _ = startTracing('a1')
    traced('change', {}, () => {})
  }
  expect(performance.now() - beganMs).toBeLessThan(10_000)
})
