import { union } from '../../db/key-sets.ts'
import { alterStream } from '../../db/stream-login-sql.ts'
import { closeShards, removeShards } from '../../stored/fence/fence.ts'
import { releaseForced } from '../../stored/fence/forced.ts'
import { dropSlot, stopSubscription } from '../../stored/remove-streams.ts'
import { streamsFor } from '../home/home-copy.ts'
import { skipUnseenIds } from '../ids/skip-unseen-ids.ts'
import { skipUsedIds } from '../ids/skip-used-ids.ts'
import { noteUnlisted, saveRows, settleSaved } from '../lost/last-rows.ts'
import { listLost } from '../lost/list-lost.ts'
import { listReceived } from '../lost/list-received.ts'
import type { Action, ActionOf } from '../plan/step.ts'
import { setStanding } from '../proof/boots.ts'
import { recordSuccessors } from '../proof/successors.ts'
import type { Batch } from '../schedule.ts'
import type { StepContext } from './context.ts'
import { abandon, detach, seal } from './detach.ts'
import { sendHeartbeat } from './marks.ts'
import { awaitCopyStart } from './outlast.ts'
import { freeze, handOver, lead, merge, pause, retire } from './ownerships.ts'
import { narrow, awaitOldTransactions, unpublish, widen } from './publications.ts'
import { rewindStream } from './rewind-stream.ts'
import { claim, forget, released } from './rows.ts'
import { advanceRetentionSlot, createRetentionSlot } from './slots.ts'
import { fetched, makeStream, refresh, start, unsubscribe } from './streams.ts'
import { recordInStep, setSynchronous, stopWaitingWrites } from './synchronize.ts'
import { tryCopy } from './trial-copy.ts'

// Maps each kind of step that the replication planner produces to the function that carries it out. The agent's control
// loop calls `runSteps` for each batch. Every step can be repeated after a crash.
//
// The terms in the names:
//
// - An ownership is the time for which this database writes a range of tenant keys. The fence is the check that refuses other
//   writes. To freeze it stops a range's writes for a move, and to retire an ownership ends it.
// - A copy is the database's record of its rows of a range. To seal it is to stop applying changes, and to abandon it is to give
//   it up.
// - A stream is a subscription with its slot. A `steady` stream is permanent, a `temporary` one makes a standby's initial copy,
//   and a `fetch` brings the rows to a new owner that has none. A filter is a publication's row filter.
// - The retention slot has no subscriber, and keeps WAL for listing the transactions that a failover loses.
// - `isHome` marks the range of the global rows, which belong to no tenant.
// - A step's `peer` is the other region's database that it reads from. With `failover`, a stream's slot is to survive a failover
//   of the peer to its physical standby.

type Runner<Kind extends Action['kind']> = (context: StepContext, steps: Batch<ActionOf<Kind>>) => Promise<unknown>

const each = <T, Field extends keyof T>(steps: readonly T[], field: Field): T[Field][] =>
  steps.map((step) => step[field])

/** Steps on key ranges come in batches. A step on a named object comes alone, so its runner takes only the first. */
const RUNNERS: { readonly [Kind in Action['kind']]: Runner<Kind> } = {
  'begin-ownership': lead,
  'open-fence': lead,
  'freeze-fence': freeze,
  'merge-ownerships': merge,
  'retire-ownership': (context, steps) => retire(context, each(steps, 'copy')),
  'close-fence': ({ db }, steps) => closeShards(db, each(steps, 'shard')),
  'remove-fence-row': ({ db }, steps) => removeShards(db, each(steps, 'shard')),
  'fetch-rows': (context, steps) =>
    makeStream(
      context,
      { kind: 'fetch', source: steps[0].peer, failover: false },
      each(steps, 'from'),
      steps[0].isHome,
    ),
  // Tells a standby that its steady stream takes these keys over from the temporary one.
  'hand-over-keys': (context, [step]) => handOver(context, step),

  // Records an empty copy for keys of which the tables have no rows.
  'claim-keys': claim,
  async 'copy-rows'(context, steps) {
    const ownerships = each(steps, 'ownership')
    const successors = ownerships.map(({ position }) => position)
    // A new copy begins by deleting the old rows, and the owner may be restored from a backup before it ends. So first
    // record the owner's position, on which this deletion relies.
    await recordSuccessors(context.db, successors)
    const stream = { kind: 'temporary', source: steps[0].peer, failover: false } as const
    await makeStream(context, stream, ownerships, steps[0].isHome)
  },
  async 'replace-copy'(context, steps) {
    const source = await context.connectTo(steps[0].peer)
    // Try the new rows before giving up the old: `tryCopy` inserts them and rolls back. It returns false if it had to leave out
    // tenants whose rows fail, and the next plan then replaces the others. Global rows need no trial: one transaction replaces
    // them. `streamsFor` splits them off.
    const tenants = steps.flatMap(({ copy }) => streamsFor(context.local, copy)).filter(({ isHome }) => !isHome)
    if (!(await tryCopy(context, source, union(each(tenants, 'on'))))) return
    // Keep the old rows until the source can create a slot. A later `copy-rows` step makes the new copy.
    await awaitCopyStart(context, source)
    await abandon(context.db, context.local, each(steps, 'copy'))
  },
  'seal-copy': ({ db, local }, steps) => seal(db, local, each(steps, 'copy')),
  'abandon-copy': ({ db, local }, steps) => abandon(db, local, each(steps, 'copy')),
  // These two steps are for a database that is no longer a standby. The first stops applying changes, and the second gives the
  // rows up. Both act only on the copies that the control plane confirms it no longer needs (`released`).
  'unfollow-owner': async (context, steps) =>
    detach(context.db, context.local, await released(context, each(steps, 'copy'))),
  'release-copy': async (context, steps) =>
    abandon(context.db, context.local, await released(context, each(steps, 'copy'))),
  async 'delete-rows'(context, steps) {
    // `successors` are the positions of the owners that have these rows. As in `copy-rows`, record them before deleting.
    await recordSuccessors(context.db, each(steps, 'successors').flat())
    await forget(context, each(steps, 'copy'))
  },

  'create-stream': (context, [{ peer, failover }]) => makeStream(context, { kind: 'steady', source: peer, failover }),
  'start-stream': (context, [{ stream }]) => start(context, stream),
  'stop-stream': ({ db }, [{ stream }]) => stopSubscription(db, stream.name),
  'refresh-stream': (context, [{ stream }]) => refresh(context, stream),
  'set-flushing': ({ db }, [{ stream, flushes }]) =>
    db.query(alterStream(stream.name, `set (synchronous_commit = ${flushes ? 'local' : 'off'})`)),
  'rewind-stream': (context, [{ stream }]) => rewindStream(context, stream),
  'finish-fetch': (context, [{ stream }]) => fetched(context, stream),
  async 'drop-stream'(context, [{ stream, promotion }]) {
    // The source has failed over to its physical standby. First list the transactions that it has lost and this database has
    // applied.
    if (promotion !== undefined) await listReceived(context, stream, promotion)
    await unsubscribe(context.db, stream)
  },

  // These four keep the quarantine, the table in which the operator finds the writes that a failover has lost. They list lost
  // transactions, report that a list is incomplete, save rows that the owner lacks, and drop saved rows that are known to be
  // elsewhere (`isKnown`).
  'list-lost': listLost,
  'note-unlisted': noteUnlisted,
  'save-rows': saveRows,
  async 'settle-saved'({ db, confirmPeers }, [{ shard, at, isKnown }]) {
    if (isKnown) await confirmPeers()
    await settleSaved(db, shard, at, isKnown)
  },

  // Records the result of the check for a restore from a backup.
  'set-standing': ({ db }, [{ standing }]) => setStanding(db, standing),
  // After a restore, advances the sequences past the ids that a peer already has.
  'skip-unseen-ids': (context) => skipUnseenIds(context),
  'skip-used-ids': (context, [step]) => skipUsedIds(context, step),
  // Ends `force-open`, the operator's emergency command that permits writes without a lease. A shard goes on under the shortest
  // lease of its assignments (the control plane's orders to own it), or closes if it has none.
  'release-forced': ({ db, leaseLeft }, [{ released }]) =>
    releaseForced(db, (shard) => {
      const leases = released.get(shard)?.map((assignment) => leaseLeft(assignment))
      return leases && (leases.length === 0 ? 0 : Math.min(...leases))
    }),
  'pause-writes': pause,
  // While writes are paused, the database's heartbeat row has a `barrier`. Sending one without it ends the pause.
  'resume-writes': ({ db }) => sendHeartbeat(db, { barrier: null }),
  'widen-filter': ({ db }, [step]) => widen(db, step),
  'narrow-filter': ({ db }, steps) => narrow(db, each(steps, 'keys'), steps[0].reader),
  // Waits for the transactions that began before a filter was widened, because the publication may send those only in part.
  'await-old-transactions': (context, [{ name }]) => awaitOldTransactions(context, name),
  'drop-publication': ({ db }, [{ name }]) => unpublish(db, name),
  'create-retention-slot': ({ db }) => createRetentionSlot(db),
  'advance-retention-slot': ({ db }, [{ lsn }]) => advanceRetentionSlot(db, lsn),
  'drop-slot': ({ db }, [{ name }]) => dropSlot(db, name),

  // The first sets `synchronous_standby_names`. The second ends the commits that wait for a standby, without acknowledging them.
  'set-synchronous': (context, [step]) => setSynchronous(context, step),
  'stop-writes': stopWaitingWrites,
  // `record` is in the global tier. It tells a failover whether commits wait for the synchronous standby (`in-step`) or not
  // (`alone`).
  'read-record': async ({ record, signal }) => await record?.read(signal),
  'record-alone': async ({ record, signal }, [{ standby }]) =>
    await record?.write(standby === undefined ? 'none' : 'alone', standby, signal),
  'record-in-step': (context, [step]) => recordInStep(context, step),
}

/** The names under which the reconciler logs its steps. */
export const STEP_KINDS: readonly string[] = Object.keys(RUNNERS)

/** Runs a batch of steps, which must all be of one kind. */
export const runSteps = (context: StepContext, steps: Batch<Action>): Promise<unknown> =>
  (RUNNERS[steps[0].kind] as Runner<Action['kind']>)(context, steps)
