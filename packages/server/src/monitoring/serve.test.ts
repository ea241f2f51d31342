import { get } from 'node:http'
import { text } from 'node:stream/consumers'
import type { ProcessPlace } from '@meridian/deploy'
import type { Readiness } from '@meridian/region-server'
import { freePort } from '@meridian/testkit'
import { nodeId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { serveMonitoring } from './serve.ts'

async function placeWithMetrics(): Promise<ProcessPlace & { readonly metrics: string }> {
  const metrics = `127.0.0.1:${await freePort()}`
  return { id: nodeId('eu-s1'), listen: '127.0.0.1:1', advertise: 'eu.example.com:1', metrics }
}

/** Sends any header, as a browser would; `fetch` sends no `Host` of our choice. */
function ask(address: string, path: string, headers: Readonly<Record<string, string>> = {}) {
  return new Promise<{ readonly status: number | undefined; readonly body: string }>((resolve, reject) => {
    get(`http://${address}${path}`, { headers }, (response) => {
      text(response).then((body) => resolve({ status: response.statusCode, body }), reject)
    }).on('error', reject)
  })
}

it('the monitoring port says whether the process lives, whether it is ready and why not, and has its metrics', async () => {
  const place = await placeWithMetrics()
  const metrics = () => Promise.resolve('meridian_sample 7\n')
  let readiness: Readiness = { isReady: false, notes: ['the region has no lease'] }
  await using _ = await serveMonitoring(place, { readiness: () => readiness, metrics })
  expect(await ask(place.metrics, '/healthz')).toEqual({ status: 200, body: 'alive\n' })
  expect(await ask(place.metrics, '/readyz')).toEqual({ status: 503, body: 'not ready\nthe region has no lease\n' })
  readiness = { isReady: true, notes: ['1 of 3 nodes down'] }
  expect(await ask(place.metrics, '/readyz')).toEqual({ status: 200, body: 'ready\n1 of 3 nodes down\n' })
  expect((await ask(place.metrics, '/metrics')).body).toContain('meridian_sample 7\n')
  expect((await ask(place.metrics, '/')).status).toBe(404)
  await expect(serveMonitoring(place, { readiness: () => readiness, metrics })).rejects.toThrow(/cannot listen on/)
})

it('the monitoring port answers HEAD, refuses changes, and tells why it has no metrics', async () => {
  const place = await placeWithMetrics()
  const readiness = () => ({ isReady: true, notes: [] })
  await using _ = await serveMonitoring(place, { readiness, metrics: () => Promise.reject(new Error('no gauge')) })
  const head = await fetch(`http://${place.metrics}/healthz`, { method: 'HEAD' })
  expect([head.status, head.headers.get('cache-control')]).toEqual([200, 'no-store'])
  expect((await fetch(`http://${place.metrics}/healthz`, { method: 'POST' })).status).toBe(405)
  expect(await ask(place.metrics, '/metrics')).toEqual({ status: 500, body: 'Error: no gauge\n' })
})

it('the monitoring port refuses web pages, also under a name that a stranger gave to its address', async () => {
  const place = await placeWithMetrics()
  const readiness = () => ({ isReady: true, notes: [] })
  await using _ = await serveMonitoring(place, { readiness, metrics: () => Promise.resolve('') })
  const statusFor = async (headers: Readonly<Record<string, string>>) =>
    (await ask(place.metrics, '/metrics', headers)).status
  expect(await statusFor({ origin: 'http://evil.example' })).toBe(403)
  expect(await statusFor({ 'sec-fetch-site': 'cross-site' })).toBe(403)
  expect(await statusFor({ 'sec-fetch-site': 'same-site' })).toBe(403)
  expect(await statusFor({ host: 'evil.example:24028' })).toBe(403)
  // A person who types the address, and Prometheus by name or by address.
  expect(await statusFor({ 'sec-fetch-site': 'none' })).toBe(200)
  expect(await statusFor({ host: 'eu.example.com:24028' })).toBe(200)
  expect(await statusFor({ host: '[::1]:24028' })).toBe(200)
})
