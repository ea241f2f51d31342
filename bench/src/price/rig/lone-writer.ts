// One session that writes without a break, and so shows for how long a move or a migration pauses the writes.
import type { Database } from '@meridian/postgres'
import { lengthMs, rest } from '../trial.ts'
import type { Period, Trial } from '../trial.ts'

const THINK_SECONDS = 0.02

export async function insertPayment(db: Database, tenant: number): Promise<void> {
  await db.query('insert into payments (tenant_id, account, amount) values ($1, 1, 1)', [tenant])
}

/** Repeats `write` until `work` has ended. Returns, for each write, the period since the previous acknowledgement. */
export async function writeDuring(
  trial: Trial,
  write: () => Promise<void>,
  work: () => Promise<void>,
): Promise<Period[]> {
  const gaps: Period[] = []
  const over = new AbortController()
  const repeat = async (): Promise<void> => {
    while (!over.signal.aborted) {
      const fromMs = gaps.at(-1)?.toMs ?? Date.now()
      await write()
      gaps.push({ fromMs, toMs: Date.now() })
      await rest(trial, THINK_SECONDS)
    }
  }
  await Promise.all([repeat(), work().finally(() => over.abort())])
  return gaps
}

export const longestOf = (gaps: readonly Period[]): Period =>
  gaps.reduce((longest, gap) => (lengthMs(gap) > lengthMs(longest) ? gap : longest))
