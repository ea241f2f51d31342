import type { Checker } from '../checker.ts'
import { checkActingAgain } from './acting-again.ts'
import { checkBalanced } from './balanced.ts'
import { BOUNDS } from './bounds.ts'
import type { Bounds } from './bounds.ts'
import { checkCommitSeen } from './commit-seen.ts'
import { checkFreezesEnd, checkMovesEnd } from './moves-end.ts'
import { checkOneLink } from './one-link.ts'
import { checkRedirects } from './redirects.ts'
import { checkReplicated } from './replicated.ts'
import { checkNodeFailover, checkRegionFailover, checkTransferGap } from './reopened-shards.ts'
import { checkCleaned, checkEvenReplicas, checkRepaired } from './upkeep.ts'

/** Checkers for liveness. @param bounds those for the constants of the run */
export function livenessCheckers(bounds: Bounds = BOUNDS): readonly Checker[] {
  return [
    {
      invariant: 'J1',
      name: 'acting-again',
      says: 'after a leader fails, another one acts',
      needs: [['fault.on'], ['ctl.act', 'req.inv']],
      check: (history) => checkActingAgain(history, bounds),
    },
    {
      invariant: 'J2',
      name: 'node-failover',
      says: 'shards of a dead node accept writes again',
      needs: [['fault.on'], ['e.commit']],
      check: (history) => checkNodeFailover(history, bounds),
    },
    {
      invariant: 'J3',
      name: 'region-failover',
      says: 'ranges of a lost region accept writes in another region',
      needs: [['fault.on'], ['g.commit'], ['e.commit']],
      check: (history) => checkRegionFailover(history, bounds),
    },
    {
      invariant: 'J4',
      name: 'transfer-gap',
      says: 'a planned transfer stops writes only for a moment',
      needs: [['move.freeze'], ['move.commit']],
      check: (history) => checkTransferGap(history, bounds),
    },
    {
      invariant: 'J5',
      name: 'commit-seen',
      says: 'every map soon has each commit',
      needs: [['feed.apply'], ['g.commit', 'e.commit']],
      check: (history) => checkCommitSeen(history, bounds),
    },
    {
      invariant: 'J6',
      name: 'redirects',
      says: 'a request with a stale route succeeds at the next attempt',
      needs: [['req.refused', 'follow']],
      check: (history) => checkRedirects(history, bounds),
    },
    {
      invariant: 'J7',
      name: 'moves-end',
      says: 'every move is committed or aborted in time',
      needs: [['move.prepare', 'g.commit']],
      check: (history) => checkMovesEnd(history, bounds),
    },
    {
      invariant: 'J8',
      name: 'freezes-end',
      says: 'a freeze ends with its move',
      needs: [['move.abort'], ['move.freeze']],
      check: (history) => checkFreezesEnd(history, bounds),
    },
    {
      invariant: 'J15',
      name: 'one-link',
      says: 'a region that has lost one link keeps its ranges',
      needs: [['fault.on'], ['rl.ack']],
      check: checkOneLink,
    },
    {
      invariant: 'J16',
      name: 'balanced',
      says: 'a region at rest has even leaderships',
      needs: [['e.commit'], ['rep.accept']],
      check: (history) => checkBalanced(history, bounds),
    },
    {
      invariant: 'J17',
      name: 'replicated',
      says: 'each shard has as many replicas as its range wants',
      needs: [['g.commit'], ['e.commit']],
      check: (history) => checkReplicated(history, bounds),
    },
    {
      invariant: 'J18',
      name: 'repaired',
      says: 'the replicas of a lost node are replaced in time',
      needs: [['e.commit'], ['disk.log'], ['node.final']],
      check: (history) => checkRepaired(history, bounds),
    },
    {
      invariant: 'J19',
      name: 'cleaned',
      says: 'what a replica leaves is deleted in the end',
      needs: [['e.commit'], ['disk.log'], ['node.final']],
      check: (history) => checkCleaned(history, bounds),
    },
    {
      invariant: 'J20',
      name: 'even-replicas',
      says: 'a region at rest has even replicas',
      needs: [['e.commit'], ['disk.log'], ['node.final']],
      check: (history) => checkEvenReplicas(history, bounds),
    },
  ]
}
