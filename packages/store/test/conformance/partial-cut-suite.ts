import type { Clock } from '@meridian/loop'
import { silentLogger } from '@meridian/loop'
import { waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { campaign } from '../../src/campaign.ts'
import { observeLeader } from '../../src/observe-leader.ts'
import type { Store } from '../../src/store.ts'
import { after, NEVER, put, settled, text, write } from './context.ts'
import { WatchRecorder } from './watch-recorder.ts'

/**
 * Three members. Two lose their connection to each other, but the third reaches both, as happens in wide-area networks.
 */
export interface PartialCutTestbed extends AsyncDisposable {
  readonly clock: Clock
  /** The TTL that elections request, ms. */
  readonly leaseTtlMs: number
  /** A client that first asks the member that `cut` separates from the leader. */
  readonly store: Store
  /** A client that asks the leader. */
  readonly other: Store
  /** Resolves when the member has noticed the loss of its leader. */
  cut(): Promise<void>
  heal(): Promise<void>
}

/** What a client can rely on while it reaches any member that reaches the leader. */
export function partialCutConformance(name: string, createTestbed: () => Promise<PartialCutTestbed>): void {
  describe(`store behind a partial cut: ${name}`, () => {
    let made: PartialCutTestbed | undefined
    const testbed = (): PartialCutTestbed => {
      if (made === undefined) throw new Error('the testbed is not there')
      return made
    }
    beforeAll(async () => {
      made = await createTestbed()
    })
    afterAll(() => made?.[Symbol.asyncDispose]())

    it('writes through another member, reads, watches and keeps a leadership', async () => {
      const { store, other, clock, leaseTtlMs } = testbed()
      await write(other, put('/cut/before', '1'))
      await using watch = new WatchRecorder(store, after((await store.list('/cut/')).revision), '/cut/')
      const { signal } = new AbortController()
      const options = { role: 'cut', value: 'x', ttlMs: leaseTtlMs, clock, log: silentLogger, signal }
      const leadership = await campaign(store, options)
      await testbed().cut()
      // The member refuses because it has no leader, so it did nothing. The client tries another member, and the caller
      // does not notice.
      const created = await settled(
        store.txn({
          guards: [{ kind: 'create-revision', key: '/cut/during', equals: NEVER }],
          operations: [put('/cut/during', '2')],
        }),
      )
      expect(created).toMatchObject({ value: { committed: true } })
      expect(text((await store.get('/cut/during'))?.value)).toBe('2')
      await write(other, put('/cut/by-others', '3'))
      await watch.until('both changes', () => watch.lines.length === 2, 30_000)
      expect(watch.lines).toEqual(['/cut/during=2', '/cut/by-others=3'])
      const untilMs = clock.nowMs() + 2 * leaseTtlMs
      await waitFor('two TTLs', () => clock.nowMs() > untilMs, {
        timeoutMs: 10 * leaseTtlMs,
        giveUp: () => (leadership.lost.aborted ? String(leadership.lost.reason) : undefined),
      })
      expect(await observeLeader(other, 'cut')).toEqual({ token: leadership.token, value: 'x' })
      await testbed().heal()
      await leadership.resign()
    })
  })
}
