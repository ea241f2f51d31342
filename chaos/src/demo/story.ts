import type { Claim } from '@meridian/history/checkers'
import type { WorldPostgres } from '@meridian/lab'
import type { Place } from '../cities/place.ts'
import type { Act, DemoContext } from './demo-context.ts'

/** The acts that run on one kind of cluster, with their claims. */
export interface Story {
  /** Stands for all its acts in `--act`. */
  readonly name: string
  /** What the acts `up` and `verdicts` show. */
  readonly shows: { readonly up: string; readonly verdicts: string }
  /** The databases of its cluster. Without them, it has reference nodes. */
  readonly postgres?: (keyspace: string, places: readonly Place[]) => WorldPostgres
  /** In playing order. All others need the data of the first. */
  readonly acts: readonly Act[]
  /** Records what the claims need to know about the end. */
  readonly finish: (context: DemoContext) => Promise<void>
  readonly claims: (keyspace: string) => readonly Claim[]
}
