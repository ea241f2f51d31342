import { setTimeout as delay } from 'node:timers/promises'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { idOfStream } from '../../stored/names.ts'

const POLL_MS = 25

/**
 * Waits until the standby has applied all that the owner committed before this call, so that their rows can be
 * compared. The proof is a later mark: a numbered heartbeat row that the owner sends through the subscription `stream`.
 *
 * @returns false if that takes longer than `msMax`
 */
export async function reachMark(owner: Database, standby: Database, stream: string, msMax: number): Promise<boolean> {
  const deadline = performance.now() + msMax
  // The owner's own mark has the empty `term`.
  const last = await value<string>(owner, `select n from meridian.mark where term = ''`)
  while (!(await value(standby, 'select n > $2 from meridian.mark where term = $1', [idOfStream(stream), last]))) {
    if (performance.now() >= deadline) return false
    await delay(POLL_MS)
  }
  return true
}
