import { keysOf } from '../../../src/db/key-sets.ts'
import type { Copy } from '../../../src/stored/state.ts'
import { emptied, stillWhole } from '../../../src/streams/home/home-copy.ts'
import { merged } from '../../../src/streams/news.ts'
import type { Action, ActionOf } from '../../../src/streams/plan/step.ts'
import type { Batch } from '../../../src/streams/schedule.ts'
import { voided } from '../../../src/streams/steps/copies.ts'
import { SPARE } from '../database.ts'
import { awaitCopyStart, StepFailure, storeCopies } from './context.ts'
import type { Context, Work } from './context.ts'
import { list, save, settle, unlisted } from './lost.ts'
import { narrow, outwait, purge, unpublish, widen } from './publications.ts'
import { abandon, detach, fetched, makeStream, seal, unsubscribe } from './streams.ts'
import { recordInStep, write } from './synchronous.ts'
import { announce, drain, freeze, lead, removeGates, retire } from './terms.ts'

type Runner<Kind extends Action['kind']> = (context: Context, steps: Batch<ActionOf<Kind>>) => Work | void

const copies = <C>(steps: readonly { copy: C }[]): C[] => steps.map(({ copy }) => copy)

const released = <C extends Copy>({ world, db }: Context, steps: readonly { copy: C }[]): C[] =>
  copies(steps).filter((copy) => world.isReleased(db, copy))

const singly =
  <T>(run: (context: Context, step: T) => void) =>
  (context: Context, steps: readonly T[]): void => {
    for (const step of steps) run(context, step)
  }

const RUNNERS: { readonly [Kind in Action['kind']]?: Runner<Kind> } = {
  begin: lead,
  open: lead,
  freeze,
  retire,
  merge: (context, steps) => announce(context, (at) => steps.map(({ duty, parts }) => merged(at, duty, parts))),
  close: ({ db }, steps) => db.close(steps),
  'remove-gate': ({ db }, steps) => removeGates(db, steps),
  fetch: (context, steps) =>
    makeStream(
      context,
      'fetch',
      steps[0].peer,
      steps.map(({ from }) => from),
      steps[0].isHome,
    ),
  'hand-over': (context, [{ parts, stream }]) => announce(context, () => parts.map((term) => ({ term })), stream),

  claim(context, steps) {
    if (steps.some(({ keys }) => context.db.rowsOf(keys).length > 0)) throw new StepFailure('it has stray rows')
    storeCopies(
      context,
      steps.map(({ keys, shard }) => emptied(context.local, voided({ ...keys, shard }))),
    )
  },
  copy: (context, steps) =>
    makeStream(
      context,
      'temporary',
      steps[0].peer,
      steps.map(({ term }) => term),
      steps[0].isHome,
    ),
  *replace(context, steps) {
    yield* awaitCopyStart(context, steps[0].peer)
    yield* abandon(context, copies(steps))
    context.world.ledger.checkKept(context.db)
  },
  seal: (context, steps) => seal(context, copies(steps)),
  abandon: (context, steps) => abandon(context, copies(steps)),
  unfollow: (context, steps) => detach(context, released(context, steps)),
  release: (context, steps) => abandon(context, released(context, steps)),
  *forget(context, steps) {
    const home = stillWhole(context.local, copies(steps))
    if (home !== undefined) return storeCopies(context, [emptied(context.local, home)])
    yield* purge(context, copies(steps))
    storeCopies(context, copies(steps).map(keysOf))
  },

  subscribe: (context, [{ peer }]) => makeStream(context, 'steady', peer, []),
  start({ db, local }, [{ stream }]) {
    if (!local.subscriptions.some(({ name, enabled }) => name === stream.name && enabled)) db.enable(stream.name, true)
  },
  flush: ({ db }, [{ stream, flushes }]) =>
    void Object.assign(db.disk.subscriptions.get(stream.name) ?? {}, { flushes }),
  fetched: (context, [{ stream }]) => fetched(context, stream),
  unsubscribe: ({ db }, [{ stream }]) => unsubscribe(db, stream),

  list: singly(list),
  unlisted: singly(unlisted),
  save: singly(save),
  settle: singly(settle),

  stand({ db: { disk } }, [{ standing }]) {
    if (disk.boot.standing !== 'resumed') disk.boot.standing = standing
  },
  publish: ({ db }, [step]) => widen(db, step),
  narrow: ({ db }, steps) =>
    narrow(
      db,
      steps.map(({ keys }) => keys),
      steps[0].reader,
    ),
  outwait: (context, [{ name }]) => outwait(context, name),
  unpublish: ({ db }, [{ name }]) => unpublish(db, name),
  'create-spare': ({ db: { disk } }) => void disk.slots.set(SPARE, disk.wal.length),
  'advance-spare'({ db: { disk } }, [{ lsn }]) {
    if ((disk.slots.get(SPARE) ?? Infinity) > lsn) throw new StepFailure('the spare slot has passed')
    disk.slots.set(SPARE, lsn)
  },
  'drop-slot': ({ db }, [{ name }]) => void db.disk.slots.delete(name),
  synchronize: ({ db }, [{ names }]) => void (db.disk.synchronousNames = names),
  *'stop-writes'({ db }) {
    drain(db, db.disk.gates)
    yield
    db.disk.synchronousNames = ''
  },
  'read-record': ({ world, db, record }) => record.heard(world.synchronous.get(db.node), 'read'),
  'record-alone': (context, [{ standby }]) => write(context, standby === undefined ? 'none' : 'alone', standby),
  'record-in-step': (context, [step]) => recordInStep(context, step),
}

/** The counterpart of `runSteps`. */
export function* carryOut(context: Context, steps: Batch<Action>): Work {
  const run = RUNNERS[steps[0].kind] as Runner<Action['kind']> | undefined
  if (run === undefined) throw new Error(`the model has no step "${steps[0].kind}"`)
  yield* run(context, steps) ?? []
}
