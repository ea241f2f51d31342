import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'

/** Keeps about 150 MB of objects, and passes 1 GB through buffers that live for a while. */
const WORK = `
  const kept = Array.from({ length: 3e6 }, (_, at) => ({ at }))
  const buffers = []
  for (let at = 0; at < 4000; at += 1) buffers[at % 400] = Buffer.allocUnsafeSlow(256 * 1024)
  console.log(kept.length)`

async function collectsForBuffers(first: string): Promise<boolean> {
  const args = ['--trace-incremental-marking', '--input-type=module', '--eval', first + WORK]
  const { stdout } = await promisify(execFile)(process.execPath, args, { maxBuffer: 2 ** 26 })
  return stdout.includes('Start (external memory pressure)')
}

// A new version of Node may drop the flag, or make it the default.
it('buffers start no collections of their own', async () => {
  const heap = JSON.stringify(import.meta.resolve('./heap.ts'))
  expect(await collectsForBuffers('')).toBe(true)
  expect(await collectsForBuffers(`(await import(${heap})).countBuffersAsHeap()`)).toBe(false)
})
