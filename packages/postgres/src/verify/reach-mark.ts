import { setTimeout as delay } from 'node:timers/promises'
import type { ShardId } from '@meridian/topology'
import { rows } from '../connection.ts'
import type { Database } from '../connection.ts'

const POLL_MS = 25

/** Waits until the standby has a mark that the owner writes after this call, or its barrier. False if it is too late. */
export async function reachMark(owner: Database, standby: Database, shard: ShardId, msMax: number): Promise<boolean> {
  const deadline = performance.now() + msMax
  const [mark] = await rows<{ term: string; n: string; barrier: string | null }>(
    owner,
    'select term, n, barrier from meridian.mark where shard = $1 order by generation desc, epoch desc limit 1',
    [shard],
  )
  const sql = 'select from meridian.mark where shard = $1 and term = $2 and (n > $3 or barrier = $4)'
  while (mark === undefined || (await rows(standby, sql, [shard, mark.term, mark.n, mark.barrier])).length === 0) {
    if (performance.now() >= deadline) return false
    await delay(POLL_MS)
  }
  return true
}
