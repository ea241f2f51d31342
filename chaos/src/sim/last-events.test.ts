import { checkerNamed, judgeAll } from '@meridian/history/checkers'
import { expect, it } from 'vitest'
import { eventsBeforeViolation } from './last-events.ts'
import { runReplicas } from './replicas/run-replicas.ts'

it('a broken promise is shown with the event that broke it', async () => {
  const ratchet = [checkerNamed('ratchet')]
  for (let seed = 1; ; seed += 1) {
    const { history } = await runReplicas(seed, { bends: { losesDisk: true } })
    const last = eventsBeforeViolation({ history, verdicts: judgeAll(history, ratchet) }).at(-1)
    if (last === undefined && seed < 40) continue
    const at = history.findIndex((event) => event === last)
    const isBroken = (end: number) => judgeAll(history.slice(0, end), ratchet)[0]?.verdict === 'invalid'
    return expect([isBroken(at), isBroken(at + 1)]).toEqual([false, true])
  }
})
