import { durably } from '../../stored/durably.ts'
import { furthest } from '../../stored/sequence-layout.ts'
import type { ActionOf } from '../plan/step.ts'
import type { StepContext } from '../steps/context.ts'
import { findHighestIds } from './highest-ids.ts'
import { readAllSequences } from './id-sequences.ts'
import { advanceSequence } from './pass-ids.ts'

/**
 * Prevents a database that has lost commits from generating ids a second time. Example: eu-west generates the ids up to 4,817 for
 * a tenant, which then moves to us-east. A restore puts the sequence of eu-west back to 34, while those rows live on. So each
 * sequence advances past the ids that the peer has generated, has been told of, or has in its tables. It does so even if that
 * leaves few values: an exhausted sequence gives an error, and a repeated id gives a wrong answer.
 */
export async function skipUsedIds(context: StepContext, { peer, peers }: ActionOf<'skip-used-ids'>): Promise<void> {
  const { db, clock } = context
  const other = await context.connectTo(peer)
  const theirs = new Map((await readAllSequences(other)).map((each) => [each.name, each]))
  const sequences = (await readAllSequences(db)).map((own) => {
    const { next, step, reported = next - step } = theirs.get(own.name) ?? own
    // This sequence cannot have generated an id beyond its own limit.
    const ids = [next - step, reported].filter((id) => (own.top - id) * own.step >= 0n)
    return { ...own, reported: furthest(own.step, [own.next - own.step, ...ids]) }
  })
  const ascending = sequences.filter(({ step }) => step > 0n)
  const { floors } = await findHighestIds(other, ascending, clock, true)
  for (const sequence of sequences) {
    const { name, step, next, reported } = sequence
    const floor = furthest(step, [reported, floors.get(name) ?? reported])
    if ((floor - next) * step >= 0n) await advanceSequence(context, sequence, floor)
  }
  const record = `update meridian.restore set ids_checked = case when not ids_checked || $1::text @> $2 then ids_checked || $1::text end
    where ids_checked is not null`
  await durably(db, () => db.query(record, [peer, peers]))
}
