import { silentLogger, systemClock } from '@meridian/loop'
import { MeridianError } from '@meridian/topology'
import { expect, test } from 'vitest'
import { ProxyAccess } from './proxy-access.ts'

const GRANT = 'its certificate lacks the role router. Run: meridian access grant client:us-shop-proxy router'
const ALONE = 'no server answers, so it may serve only the tenants of its own database'

test.each([
  ['has its role', ['ok'], true, true, true, []],
  ['has a map from the feed, but no role', ['FORBIDDEN'], true, true, false, [GRANT]],
  ['has no role, and its servers go silent', ['FORBIDDEN', 'UNAVAILABLE'], true, true, false, [GRANT]],
  ['gets its role before its keyspace exists', ['FORBIDDEN', 'KEYSPACE_UNKNOWN'], true, false, true, []],
  ['loses its servers', ['ok', 'UNAVAILABLE'], true, false, true, []],
  ['waits for the map', ['ok'], false, true, false, []],
  ['starts without servers beside an open database', ['UNAVAILABLE'], false, true, true, [ALONE]],
  ['starts without servers beside a closed one', ['UNAVAILABLE'], false, false, false, []],
] as const)('a proxy that %s', async (_, answers, hasMap, isOwnOpen, isReady, notes) => {
  let answer
  const access = new ProxyAccess({
    client: 'us-shop-proxy',
    mapReadiness: () => ({ isReady: hasMap, notes: [] }),
    ask: () => (answer === 'ok' ? Promise.resolve() : Promise.reject(new MeridianError(answer, 'no'))),
    isOwnOpen: () => Promise.resolve(isOwnOpen),
    clock: systemClock,
    log: silentLogger,
  })
  for (answer of answers) await access.look(new AbortController().signal)
  expect(access.readiness).toEqual({ isReady, notes })
})
