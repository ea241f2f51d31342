import { createHash } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { Hono } from 'hono'
import { getMimeType } from 'hono/utils/mime'

const BUILT = fileURLToPath(new URL('../../../console/dist', import.meta.url))
const PAGE = 'index.html'

/** Nothing inline, nothing from or to another origin, and in no frame. */
const GUARDS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; font-src 'self'; connect-src 'self'; " +
    "form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
}

interface Held {
  readonly plain: Uint8Array<ArrayBuffer>
  readonly gzipped: Uint8Array<ArrayBuffer>
  readonly type: string
  readonly tag: string
}

/**
 * The routes below `/console`, to be mounted at the root. They need no identity, because the files are the same in every
 * cluster. The files are read once, at the first request: no path of a request reaches the disk.
 */
export function consoleFiles(folder: string = BUILT): Hono {
  let reading: Promise<ReadonlyMap<string, Held>> | undefined
  return new Hono()
    .get('/console', (c) => c.redirect('/console/'))
    .get('/console/*', async (c) => {
      const files = await (reading ??= readAll(folder)).catch(() => undefined)
      if (files?.has(PAGE) !== true) {
        reading = undefined
        return c.text('The files of the console are missing. In a clone, run: node packages/console/build.ts\n', 503)
      }
      const path = c.req.path.slice('/console/'.length)
      // Every view has an address, and the page draws it.
      const file = files.get(path.startsWith('assets/') ? path : PAGE)
      if (file === undefined) return c.text('The console has no such file. Reload the page.\n', 404)
      const headers = { ...GUARDS, etag: file.tag, 'cache-control': 'no-cache', vary: 'accept-encoding' }
      if (c.req.header('if-none-match') === file.tag) return c.body(null, 304, headers)
      const typed = { ...headers, 'content-type': file.type }
      return /\bgzip\b(?!;\s*q=0(?:\.0*)?(?![.\d]))/.test(c.req.header('accept-encoding') ?? '')
        ? c.body(file.gzipped, 200, { ...typed, 'content-encoding': 'gzip' })
        : c.body(file.plain, 200, typed)
    })
}

async function readAll(folder: string): Promise<ReadonlyMap<string, Held>> {
  const files = new Map<string, Held>()
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue
    const path = join(entry.parentPath, entry.name)
    const plain = await readFile(path)
    files.set(relative(folder, path), {
      plain,
      gzipped: await promisify(gzip)(plain),
      type: getMimeType(path) ?? 'application/octet-stream',
      tag: `W/"${createHash('sha256').update(plain).digest('base64url').slice(0, 16)}"`,
    })
  }
  return files
}
