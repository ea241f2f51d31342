import { PLACEMENT_DEFAULTS } from '@meridian/tax'
import type { Objective } from '@meridian/tax'
import { formatDuration } from '@meridian/topology'
import { z } from 'zod'
import { durationField, regionIdField } from './config-fields.ts'

/**
 * Where the leader of G should be and when a move is worth it. All servers must agree, because any may become the
 * placer.
 */
export interface LeaderSettings {
  readonly objective: Objective
  /** A move for cost must save this share of the leader's cost, and at least this many ms. */
  readonly hysteresisShare: number
  readonly hysteresisMs: number
  /** How long the saving must last before the leader moves. */
  readonly holdMs: number
  /** Minimum time between two moves. */
  readonly cooldownMs: number
}

/** A tenth of a percent is noise; no place saves more than nine tenths. */
const SHARE_MIN = 0.01
const SHARE_MAX = 0.9
/** The placer checks every two seconds, so a shorter hold would be a single check. */
const HOLD_MS_MIN = 4000
const COOLDOWN_MS_MAX = 86_400_000

const fields = z.strictObject({
  objective: z.enum(['mean', 'worst', 'fixed'], { error: 'must be mean, worst or fixed' }).default('mean'),
  region: regionIdField.optional(),
  hysteresisShare: z.number().min(SHARE_MIN).max(SHARE_MAX).default(PLACEMENT_DEFAULTS.hysteresisShare),
  hysteresis: durationField.default(PLACEMENT_DEFAULTS.hysteresisMs),
  hold: durationField.default(PLACEMENT_DEFAULTS.holdMs),
  cooldown: durationField.default(PLACEMENT_DEFAULTS.cooldownMs),
})

/** `objective`, with `region` for a fixed one; `hysteresisShare`, `hysteresis`, `hold`, `cooldown`. */
export const leaderField = fields.transform((given, context): LeaderSettings => {
  const { objective, region, hysteresisShare, hysteresis, hold, cooldown } = given
  const refuse = (key: string, message: string) =>
    context.issues.push({ code: 'custom', message, path: [key], input: given })
  if (objective === 'fixed' && region === undefined) refuse('objective', 'fixed needs the region: "region: <id>"')
  if (objective !== 'fixed' && region !== undefined) refuse('region', `only with "objective: fixed", not ${objective}`)
  if (hold < HOLD_MS_MIN) {
    refuse(
      'hold',
      `${formatDuration(hold)} is shorter than two checks of the placer: use at least ${formatDuration(HOLD_MS_MIN)}`,
    )
  }
  if (cooldown < hold) {
    refuse(
      'cooldown',
      `${formatDuration(cooldown)} is shorter than the hold of ${formatDuration(hold)}: the leader would move too often`,
    )
  }
  if (cooldown > COOLDOWN_MS_MAX) {
    refuse('cooldown', `${formatDuration(cooldown)} is longer than the maximum of ${formatDuration(COOLDOWN_MS_MAX)}`)
  }
  return {
    objective: objective === 'fixed' ? { kind: objective, region: region ?? '' } : { kind: objective },
    hysteresisShare,
    hysteresisMs: hysteresis,
    holdMs: hold,
    cooldownMs: cooldown,
  }
})

export const DEFAULT_LEADER_SETTINGS: LeaderSettings = leaderField.parse({})

/** Inverse of `leaderField`. */
export function leaderYaml({ objective, hysteresisShare, hysteresisMs, holdMs, cooldownMs }: LeaderSettings): object {
  return {
    objective: objective.kind,
    ...(objective.kind === 'fixed' ? { region: objective.region } : {}),
    hysteresisShare,
    hysteresis: formatDuration(hysteresisMs),
    hold: formatDuration(holdMs),
    cooldown: formatDuration(cooldownMs),
  }
}

/** Why the leader cannot be in the requested place, given these voters; undefined if it can. */
export function leaderComplaint(region: string, voters: readonly string[]): string | undefined {
  if (voters.includes(region)) return undefined
  return `${region} has no voter of the global tier, so it can never lead; the voters are in: ${voters.join(', ')}`
}
