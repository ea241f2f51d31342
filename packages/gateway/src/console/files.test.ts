import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { expect, it, onTestFinished } from 'vitest'
import { consoleFiles } from './files.ts'

it('serves the page for every view, assets by name, and nothing else of the disk', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'console-'))
  onTestFinished(() => rm(folder, { recursive: true }))
  const app = consoleFiles(join(folder, 'dist'))
  expect((await app.request('/console/')).status).toBe(503)
  await mkdir(join(folder, 'dist/assets'), { recursive: true })
  await writeFile(join(folder, 'dist/index.html'), 'page')
  await writeFile(join(folder, 'dist/assets/main.js'), 'script')
  await writeFile(join(folder, 'beside'), 'not to be served')

  const view = await app.request('/console/ranges/7')
  expect(await view.text()).toBe('page')
  expect(view.headers.get('content-security-policy')).toContain("default-src 'none'")
  const script = await app.request('/console/assets/main.js', { headers: { 'accept-encoding': 'br, gzip' } })
  expect(script.headers.get('content-type')).toContain('javascript')
  expect(gunzipSync(await script.bytes()).toString()).toBe('script')
  const again = (headers) => app.request('/console/assets/main.js', { headers })
  expect((await again({ 'if-none-match': script.headers.get('etag') })).status).toBe(304)
  expect(await (await again({ 'accept-encoding': 'gzip;q=0' })).text()).toBe('script')
  expect((await app.request('/console/assets/..%2f..%2fbeside')).status).toBe(404)
})
