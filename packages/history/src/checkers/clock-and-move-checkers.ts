import { checkAbortedMoves } from './aborted-moves.ts'
import { checkAtomicMoves } from './atomic-moves.ts'
import { checkCausality } from './causality.ts'
import type { Checker } from './checker.ts'
import { checkClockSanity } from './clock-sanity.ts'
import { checkDeletions } from './deletions.ts'
import { checkResidency } from './residency.ts'
import { checkReplicaPolicy } from './replica-policy.ts'

/** Checkers for hybrid clocks and planned moves. */
export const CLOCK_AND_MOVE_CHECKERS: readonly Checker[] = [
  {
    invariant: 'I29',
    name: 'causality',
    says: 'an effect has a higher timestamp than its cause',
    needs: [['hlc.recv', 'hlc.stamp', 'e.commit']],
    check: checkCausality,
  },
  {
    invariant: 'I30',
    name: 'clock-sanity',
    says: 'clocks never fall, also over restarts, and never follow others too far',
    needs: [['hlc.stamp', 'hlc.refuse']],
    check: checkClockSanity,
  },
  {
    invariant: 'I32',
    name: 'atomic-moves',
    says: 'a moved shard has every acknowledged write',
    needs: [['move.activate'], ['node.serve']],
    check: checkAtomicMoves,
  },
  {
    invariant: 'I33',
    name: 'aborted-moves',
    says: 'an aborted move changes nothing',
    needs: [['move.abort']],
    check: checkAbortedMoves,
  },
  {
    invariant: 'I40',
    name: 'replica-policy',
    says: 'a replica move keeps the zones, and a write quorum in sync',
    needs: [['e.commit'], ['disk.log'], ['node.final']],
    check: checkReplicaPolicy,
  },
  {
    invariant: 'I46',
    name: 'deletions',
    says: 'no replica deletes its log',
    needs: [['e.commit'], ['disk.log'], ['node.final']],
    check: checkDeletions,
  },
  {
    invariant: 'I47',
    name: 'residency',
    says: 'no commit and no disk has a range in a region that its rules forbid',
    needs: [['g.commit'], ['disk.value']],
    check: checkResidency,
  },
]
