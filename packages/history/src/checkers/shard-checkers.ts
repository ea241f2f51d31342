import { checkAcknowledgedWrites } from './acknowledged-writes.ts'
import { checkAtMostOnce } from './at-most-once.ts'
import type { Checker } from './checker.ts'
import { checkClientTokens } from './client-tokens.ts'
import { checkCommittedTokens } from './committed-tokens.ts'
import { checkDoor } from './door.ts'
import { checkFailedWrites } from './failed-writes.ts'
import { checkLeaseArithmetic } from './lease-arithmetic.ts'
import { checkLeaseReads } from './lease-reads.ts'
import { checkLinearizable } from './linearizable.ts'
import { checkLogOrder } from './log-order.ts'
import { checkQuarantine } from './quarantine.ts'
import { checkQuorumSeals } from './quorum-seals.ts'
import { checkRegionAuthority } from './region-authority.ts'
import { checkRegisters } from './registers.ts'
import { checkReplicaRatchet } from './replica-ratchet.ts'
import { checkStaleReads } from './stale-reads.ts'
import { checkTakeovers } from './takeovers.ts'

/** Checkers for leaders of shards, replicas, and answers to clients. */
export const SHARD_CHECKERS: readonly Checker[] = [
  {
    invariant: 'I9',
    name: 'lease-reads',
    says: 'no read misses a write under a higher token',
    needs: [
      ['node.check', 'req.ok'],
      ['node.serve', 'req.ok', 'write'],
    ],
    check: checkLeaseReads,
  },
  {
    invariant: 'I10',
    name: 'region-authority',
    says: 'a region acknowledges no writes to a range that it has lost',
    needs: [['node.serve'], ['g.commit']],
    check: checkRegionAuthority,
  },
  {
    invariant: 'I11',
    name: 'lease-arithmetic',
    says: 'leases count from the sending of a renewal and end before the deadline',
    needs: [['node.check'], ['nl.ack', 'rl.confirm']],
    check: checkLeaseArithmetic,
  },
  {
    invariant: 'I12',
    name: 'takeovers',
    says: 'every takeover follows silence, a surrender or force',
    needs: [['take.commit']],
    check: checkTakeovers,
  },
  {
    invariant: 'I13',
    name: 'ratchet',
    says: 'the token that a replica has promised never falls',
    needs: [['rep.accept', 'rep.seal'], ['rep.refuse']],
    check: checkReplicaRatchet,
  },
  {
    invariant: 'I13',
    name: 'committed-tokens',
    says: 'a replica promises nothing above the committed tokens',
    needs: [['rep.accept', 'rep.seal'], ['e.commit']],
    check: checkCommittedTokens,
  },
  {
    invariant: 'I14',
    name: 'seals',
    says: 'a quorum seals a token before it is served',
    needs: [['node.serve'], ['e.commit']],
    check: checkQuorumSeals,
  },
  {
    invariant: 'I15',
    name: 'log-order',
    says: 'log order equals token order and real-time order',
    needs: [['req.ok', 'write']],
    check: checkLogOrder,
  },
  {
    invariant: 'I16',
    name: 'door',
    says: "a node serves only requests with the shard's exact token",
    needs: [['node.serve'], ['node.refuse']],
    check: checkDoor,
  },
  {
    invariant: 'I17',
    name: 'tokens',
    says: 'answers to a client never go back',
    needs: [['req.ok', 'write']],
    check: checkClientTokens,
  },
  {
    invariant: 'I18',
    name: 'registers',
    says: 'keys are registers in the order of their indexes',
    needs: [['req.ok']],
    check: checkRegisters,
  },
  {
    invariant: 'I18',
    name: 'registers-search',
    says: 'some order explains every answer about keys',
    needs: [['req.ok']],
    check: (history) => checkLinearizable(history, 'data'),
  },
  {
    invariant: 'I19',
    name: 'no-loss',
    says: 'no acknowledged write is lost',
    needs: [
      ['req.ok', 'write'],
      ['log.end', 'scan'],
    ],
    check: checkAcknowledgedWrites,
  },
  {
    invariant: 'I20',
    name: 'at-most-once',
    says: 'no write is applied twice',
    needs: [['req.ok', 'write']],
    check: checkAtMostOnce,
  },
  {
    invariant: 'I21',
    name: 'failed',
    says: 'a failed write is not stored',
    needs: [
      ['req.fail', 'write'],
      ['log.end', 'scan'],
    ],
    check: checkFailedWrites,
  },
  {
    invariant: 'I22',
    name: 'quarantine',
    says: 'writes lost by an unplanned takeover are declared',
    needs: [['req.ok', 'write'], ['log.end']],
    check: checkQuarantine,
  },
  {
    invariant: 'I28',
    name: 'stale-reads',
    says: 'a stale read is not older than it states',
    needs: [['req.ok']],
    check: checkStaleReads,
  },
]
