import {
  checkCounts,
  checkFenced,
  checkLinks,
  checkLostList,
  checkSums,
  checkTakenOver,
  checkTransfers,
  checkVerified,
  claim,
} from '@meridian/history/checkers'
import { withDatabase } from '@meridian/postgres'
import { census, recordCounts } from '../../postgres/census.ts'
import type { DemoContext } from '../demo-context.ts'
import type { Story } from '../story.ts'
import { untilDone } from '@meridian/drill/wait-until'
import { adoptAct } from './adopt.ts'
import { moveAct } from './move.ts'
import { outageAct } from './outage.ts'
import { returnAct } from './return.ts'
import { proxyIn, rangeOf, readCustomers } from './tenants.ts'
import { verifyAct } from './verify.ts'

export const POSTGRES_STORY: Story = {
  name: 'postgres',
  shows: {
    up: 'Starts three regions on this machine. Each has PostgreSQL, an agent, a proxy and the control plane. The links between them have the delays of real regions.',
    verdicts: 'Reads the owners once more, and judges every claim from the recorded history.',
  },
  postgres: census,
  acts: [adoptAct, moveAct, outageAct, returnAct, verifyAct],
  finish: readOwners,
  claims: () => [
    { name: 'moves', says: 'a move loses no acknowledged transaction', needs: ['move'], check: checkTransfers },
    { name: 'fence', says: 'a former owner refuses writes', needs: ['move'], check: checkFenced },
    { name: 'takeover', says: 'a standby takes over from a dead region', needs: ['outage'], check: checkTakenOver },
    { name: 'lost-list', says: 'the list of lost transactions is exact', needs: ['return'], check: checkLostList },
    { name: 'sums', says: 'transactions stay whole: no population changes', needs: ['move'], check: checkSums },
    { name: 'counts', says: 'the number of places per country equals the input', needs: ['adopt'], check: checkCounts },
    {
      name: 'verify',
      says: 'standbys equal their owners, and verify finds a change',
      needs: ['verify'],
      check: checkVerified,
    },
    ...['one-owner', 'generations', 'witness'].map((name) => claim(name, ['adopt'])),
    { name: 'links', says: 'links have the configured delay, and cuts work', needs: ['up'], check: checkLinks },
  ],
}

async function readOwners(context: DemoContext): Promise<void> {
  const { world, plan, recorder } = context
  const region = world.regions[0]?.id ?? ''
  await readCustomers(context, region)
  for (const tenants of Map.groupBy(plan, ({ country }) => rangeOf(context, country).owner).values()) {
    await untilDone(context, 'the number of places', () =>
      withDatabase(proxyIn(context, region, tenants[0]?.country ?? ''), (db) => recordCounts(db, recorder, tenants)),
    )
  }
}
