import { claimsOn } from '@meridian/history/checkers'
import { MeridianError } from '@meridian/topology'
import { failoverAct } from './acts/failover.ts'
import { latencyAct } from './acts/latency.ts'
import { lossAct } from './acts/loss.ts'
import { loadAct } from './acts/load.ts'
import { pauseAct } from './acts/pause.ts'
import { repairAct } from './acts/repair.ts'
import { staleAct } from './acts/stale.ts'
import { taxAct } from './acts/tax.ts'
import { transferAct } from './acts/transfer.ts'
import { UP } from './acts/up.ts'
import { readFinalState, sendStampedChanges, VERDICTS } from './acts/verdicts.ts'
import type { Act } from './demo-context.ts'
import { POSTGRES_STORY } from './postgres/postgres-story.ts'
import type { Story } from './story.ts'

const REFERENCE_STORY: Story = {
  name: 'reference',
  shows: { up: UP.shows, verdicts: VERDICTS.shows },
  acts: [loadAct, latencyAct, staleAct, failoverAct, pauseAct, transferAct, lossAct, taxAct, repairAct],
  finish: async (context) => {
    await readFinalState(context)
    await sendStampedChanges(context)
  },
  claims: claimsOn,
}

const actNames = ({ acts }: Story): string[] => acts.map(({ name }) => name)
const wordsOf = (story: Story): string[] => [story.name, ...actNames(story)]

/** The acts on reference nodes, in playing order. */
export const ACT_NAMES: readonly string[] = [UP.name, ...actNames(REFERENCE_STORY), VERDICTS.name]

/**
 * The story that these acts belong to. `up` and `verdicts` belong to both.
 *
 * @throws MeridianError INVALID_ARGUMENT for an unknown act, and for acts of both stories
 */
export function storyOf(names: readonly string[] = []): Story {
  const [postgres, reference] = [POSTGRES_STORY, REFERENCE_STORY].map((story) =>
    names.find((name) => wordsOf(story).includes(name)),
  )
  const unknown = names.find((name) => ![...ACT_NAMES, REFERENCE_STORY.name, ...wordsOf(POSTGRES_STORY)].includes(name))
  if (unknown !== undefined) {
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `unknown act ${JSON.stringify(unknown)}; the acts are: ${ACT_NAMES.join(', ')} (all: ${REFERENCE_STORY.name}), ` +
        `and with PostgreSQL: ${actNames(POSTGRES_STORY).join(', ')} (all: ${POSTGRES_STORY.name})`,
    )
  }
  if (postgres === undefined) return REFERENCE_STORY
  if (reference === undefined) return POSTGRES_STORY
  throw new MeridianError(
    'INVALID_ARGUMENT',
    `${postgres} runs on PostgreSQL, and ${reference} on reference nodes: run the demo once for each`,
  )
}

/** The acts to play between `up` and `verdicts` when the user asks for `names`. @throws as `storyOf` */
export function actsToPlay(names: readonly string[] = []): readonly Act[] {
  const { name: all, acts } = storyOf(names)
  if (names.length === 0 || names.includes(all)) return acts
  const wanted = acts.filter(({ name }) => names.includes(name)).flatMap(({ name, needs = [] }) => [name, ...needs])
  return acts.filter(({ name }, at) => wanted.includes(name) || (at === 0 && wanted.length > 0))
}
