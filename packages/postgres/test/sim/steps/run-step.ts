import { keysOf } from '../../../src/db/key-sets.ts'
import type { Copy } from '../../../src/stored/state.ts'
import { emptied, stillWhole } from '../../../src/streams/home/home-copy.ts'
import { handedOver, merged } from '../../../src/streams/news.ts'
import type { Action, ActionOf } from '../../../src/streams/plan/step.ts'
import { mayRelease } from '../../../src/streams/plan/synchronous.ts'
import { reliesOnPeers } from '../../../src/streams/proof/still-held.ts'
import type { Batch } from '../../../src/streams/schedule.ts'
import { voided } from '../../../src/streams/steps/copies.ts'
import { RETENTION_SLOT } from '../database.ts'
import { awaitCopyStart, confirmPeers, StepFailure, storeCopies } from './context.ts'
import type { Context, Work } from './context.ts'
import { list, listReceived, save, settle, unlisted } from './lost.ts'
import { announce, drain, freeze, lead, removeFenceRows, retire } from './ownerships.ts'
import { narrow, awaitOldTransactions, purge, unpublish, widen } from './publications.ts'
import { abandon, detach, fetched, makeStream, rewind, seal, unsubscribe } from './streams.ts'
import { recordInStep, write } from './synchronous.ts'

// Maps each kind of step that the real planner produces to its simulated implementation.

type Runner<Kind extends Action['kind']> = (context: Context, steps: Batch<ActionOf<Kind>>) => Work | void

const copies = <C>(steps: readonly { copy: C }[]): C[] => steps.map(({ copy }) => copy)

/** The steps' copies (records of key ranges) that the control plane confirms this region no longer needs. */
const released = <C extends Copy>({ world, db }: Context, steps: readonly { copy: C }[]): C[] =>
  copies(steps).filter((copy) => world.isReleased(db, copy))

const singly =
  <T>(run: (context: Context, step: T) => void) =>
  (context: Context, steps: readonly T[]): void => {
    for (const step of steps) run(context, step)
  }

const RUNNERS: { readonly [Kind in Action['kind']]?: Runner<Kind> } = {
  'begin-ownership': lead,
  'open-fence': lead,
  'freeze-fence': freeze,
  'retire-ownership': retire,
  'merge-ownerships': (context, steps) =>
    announce(context, (at) => steps.map(({ assignment, parts }) => merged(at, assignment, parts))),
  'close-fence': ({ db }, steps) => db.close(steps),
  'remove-fence-row': ({ db }, steps) => removeFenceRows(db, steps),
  'fetch-rows': (context, steps) =>
    makeStream(
      context,
      'fetch',
      steps[0].peer,
      steps.map(({ from }) => from),
      steps[0].isHome,
    ),
  'hand-over-keys': (context, [{ parts, stream }]) =>
    announce(context, (at) => parts.map((ownership) => handedOver(at, ownership)), stream),

  'claim-keys'(context, steps) {
    if (steps.some(({ keys }) => context.db.rowsOf(keys).length > 0)) throw new StepFailure('it has stray rows')
    storeCopies(
      context,
      steps.map(({ keys, shard }) => emptied(context.local, voided({ ...keys, shard }))),
    )
  },
  'copy-rows'(context, steps) {
    const ownerships = steps.map(({ ownership }) => ownership)
    for (const { position } of ownerships) context.db.recordSuccessor(position)
    return makeStream(context, 'temporary', steps[0].peer, ownerships, steps[0].isHome)
  },
  *'replace-copy'(context, steps) {
    yield* awaitCopyStart(context, steps[0].peer)
    yield* abandon(context, copies(steps))
    context.world.ledger.checkKept(context.db)
  },
  'seal-copy': (context, steps) => seal(context, copies(steps)),
  'abandon-copy': (context, steps) => abandon(context, copies(steps)),
  'unfollow-owner': (context, steps) => detach(context, released(context, steps)),
  'release-copy': (context, steps) => abandon(context, released(context, steps)),
  *'delete-rows'(context, steps) {
    for (const position of steps.flatMap(({ successors }) => successors)) context.db.recordSuccessor(position)
    const home = stillWhole(context.local, copies(steps))
    if (home !== undefined) return storeCopies(context, [emptied(context.local, home)])
    if (reliesOnPeers(context.local, copies(steps))) confirmPeers(context)
    yield* purge(context, copies(steps))
    storeCopies(context, copies(steps).map(keysOf))
  },

  'create-stream': (context, [{ peer }]) => makeStream(context, 'steady', peer, []),
  'start-stream'({ db, local }, [{ stream }]) {
    if (!local.subscriptions.some(({ name, enabled }) => name === stream.name && enabled)) db.enable(stream.name, true)
  },
  'stop-stream': ({ db }, [{ stream }]) => db.enable(stream.name, false),
  'set-flushing': ({ db }, [{ stream, flushes }]) =>
    void Object.assign(db.disk.subscriptions.get(stream.name) ?? {}, { flushes }),
  'rewind-stream': (context, [{ stream }]) => rewind(context, stream),
  'finish-fetch': (context, [{ stream }]) => fetched(context, stream),
  *'drop-stream'(context, [{ stream, promotion }]) {
    if (promotion !== undefined) yield* listReceived(context, stream, promotion)
    yield* unsubscribe(context.db, stream)
  },

  'list-lost': singly(list),
  'note-unlisted': singly(unlisted),
  'save-rows': singly(save),
  'settle-saved': singly(settle),

  'set-standing'({ db: { disk } }, [{ standing }]) {
    if (disk.boot.standing !== 'resumed') disk.boot.standing = standing
  },
  'widen-filter': ({ db }, [step]) => widen(db, step),
  'narrow-filter': ({ db }, steps) =>
    narrow(
      db,
      steps.map(({ keys }) => keys),
      steps[0].reader,
    ),
  'await-old-transactions': (context, [{ name }]) => awaitOldTransactions(context, name),
  'drop-publication': ({ db }, [{ name }]) => unpublish(db, name),
  'create-retention-slot': ({ db: { disk } }) => void disk.slots.set(RETENTION_SLOT, disk.wal.length),
  'advance-retention-slot'({ db: { disk } }, [{ lsn }]) {
    if ((disk.slots.get(RETENTION_SLOT) ?? Infinity) > lsn) throw new StepFailure('the retention slot has passed')
    disk.slots.set(RETENTION_SLOT, lsn)
  },
  'drop-slot': ({ db }, [{ name }]) => void db.disk.slots.delete(name),
  'release-forced': () => {
    throw new Error('no simulated database is forced open')
  },
  'set-synchronous'({ db }, [{ names, assignments }]) {
    if (assignments && !mayRelease({ local: db.observe(), assignments })) throw new StepFailure('the lease has ended')
    db.disk.synchronousNames = names
  },
  *'stop-writes'({ db }) {
    drain(db, db.disk.fenceRows)
    yield
    db.disk.synchronousNames = ''
  },
  'read-record': ({ world, db, record }) => record.noteResponse(world.synchronous.get(db.node), 'read'),
  'record-alone': (context, [{ standby }]) => write(context, standby === undefined ? 'none' : 'alone', standby),
  'record-in-step': (context, [step]) => recordInStep(context, step),
}

/** Runs a batch of steps of one kind, as the agent's `runSteps` does. */
export function* runSteps(context: Context, steps: Batch<Action>): Work {
  const run = RUNNERS[steps[0].kind] as Runner<Action['kind']> | undefined
  if (run === undefined) throw new Error(`the model has no step "${steps[0].kind}"`)
  yield* run(context, steps) ?? []
}
