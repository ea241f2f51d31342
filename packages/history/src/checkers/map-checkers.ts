import type { Checker } from './checker.ts'
import { checkFeedComplete } from './feed-complete.ts'
import { checkFeedOrder } from './feed-order.ts'
import { checkLedgerClaims } from './ledger-claims.ts'
import { checkRoutes } from './routes.ts'

/** Checkers for the maps of routers, their feed and the ledger. */
export const MAP_CHECKERS: readonly Checker[] = [
  {
    invariant: 'I23, I25',
    name: 'feed-order',
    says: 'no update and no snapshot takes a map back',
    needs: [['feed.apply']],
    check: checkFeedOrder,
  },
  {
    invariant: 'I24',
    name: 'feed-complete',
    says: 'a map equals the commits at its position',
    needs: [['feed.apply'], ['put']],
    check: checkFeedComplete,
  },
  {
    invariant: 'I26',
    name: 'routes',
    says: 'a route joins a range and a page of one generation, as they were committed',
    needs: [['route.sample'], ['g.commit'], ['e.commit']],
    check: checkRoutes,
  },
  {
    invariant: 'I27',
    name: 'ledger',
    says: 'a router has applied what the ledger says of it',
    needs: [['ledger.claim'], ['g.commit']],
    check: checkLedgerClaims,
  },
]
