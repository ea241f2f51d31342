import { mkdirSync, rmSync, statSync } from 'node:fs'
import { utimes } from 'node:fs/promises'
import { setTimeout } from 'node:timers/promises'
import { codeOf } from '@meridian/topology'

const LOOK_EVERY_MS = 25
const TOUCH_EVERY_MS = 1_000
/** The holder of a lock that is this old was killed. */
const STALE_MS = 10_000

/** Waits until no other command changes this file, and keeps the others out until disposal. */
export async function lockFile(path: string): Promise<Disposable> {
  const lock = `${path}.lock`
  while (!take(lock)) await setTimeout(LOOK_EVERY_MS)
  const touching = setInterval(() => void utimes(lock, new Date(), new Date()).catch(() => {}), TOUCH_EVERY_MS)
  return {
    [Symbol.dispose]: () => {
      clearInterval(touching)
      remove(lock)
    },
  }
}

function take(lock: string): boolean {
  if (create(lock)) return true
  // Several commands may see the same stale lock. Only one at a time may look and remove, or it would remove a new one.
  const guard = `${lock}-removal`
  if (isStale(guard)) remove(guard)
  if (isStale(lock) && create(guard)) {
    if (isStale(lock)) remove(lock)
    remove(guard)
  }
  return false
}

function create(folder: string): boolean {
  try {
    mkdirSync(folder, { mode: 0o700 })
    return true
  } catch (error) {
    if (codeOf(error) === 'EEXIST') return false
    throw error
  }
}

function isStale(folder: string): boolean {
  const found = statSync(folder, { throwIfNoEntry: false })
  // The clock may have been set back since.
  return found !== undefined && Math.abs(Date.now() - found.mtimeMs) > STALE_MS
}

const remove = (folder: string): void => rmSync(folder, { recursive: true, force: true })
