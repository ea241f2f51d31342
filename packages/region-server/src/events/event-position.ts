/** The place of an event among those of its lane. Lanes have no common order. */
export interface Position {
  /** The id of the event. */
  readonly id: string
  /** Its source, or `OLD_LANE`. */
  readonly lane: string
  /** In `OLD_LANE`: of the global tier, when the event was published. Otherwise 0. */
  readonly revision: bigint
  readonly number: number
}

/** All events that were published below cluster version 5. The global tier gave them one order. */
export const OLD_LANE = ''

export const oldPosition = (revision: bigint, number: number, wallMs: number): Position => ({
  id: `${revision}-${number}-${wallMs.toString(36)}`,
  lane: OLD_LANE,
  revision,
  number,
})

export const positionOf = (source: string, number: number): Position => ({
  id: `${source}_${number.toString(36)}`,
  lane: source,
  revision: 0n,
  number,
})

/** Undefined if `id` is no id of an event. */
export function parsePosition(id: string): Position | undefined {
  const [, revision, count] = /^(\d{1,19})-(\d{1,16})-[0-9a-z]{1,11}$/.exec(id) ?? []
  if (revision !== undefined) return { id, lane: OLD_LANE, revision: BigInt(revision), number: Number(count) }
  const [, source, number = ''] = /^([a-z][a-z0-9_-]{0,31})_([0-9a-z]{1,11})$/.exec(id) ?? []
  return source === undefined ? undefined : positionOf(source, Number.parseInt(number, 36))
}

/** For positions of one lane. */
export const compare = (a: Position, b: Position): number => Number(a.revision - b.revision) || a.number - b.number

/** How far a reader has come in each lane. */
export class Cursor {
  static readonly BEGINNING = new Cursor([])
  readonly #lanes = new Map<string, Position>()

  constructor(positions: readonly Position[]) {
    for (const position of positions) if (!this.covers(position)) this.#lanes.set(position.lane, position)
  }

  /** Undefined if `id` is no id of a cursor. */
  static parse(id: string): Cursor | undefined {
    if (id === '0') return Cursor.BEGINNING
    const [first, ...ids] = id.split('~')
    const positions = (first === 'at' ? ids : [id]).map(parsePosition)
    if (positions.length === 0 || !positions.every((each) => each !== undefined)) return undefined
    return first === 'at' || positions[0]?.lane === OLD_LANE ? new Cursor(positions) : undefined
  }

  /** Has the form of 0.4.0 for as long as it names only old events. */
  get id(): string {
    const ids = this.positions.map(({ id }) => id).toSorted()
    return this.positions.every(({ lane }) => lane === OLD_LANE) ? (ids[0] ?? '0') : ['at', ...ids].join('~')
  }

  get positions(): readonly Position[] {
    return [...this.#lanes.values()]
  }

  in(lane: string): Position | undefined {
    return this.#lanes.get(lane)
  }

  covers(position: Position): boolean {
    const reached = this.in(position.lane)
    return reached !== undefined && compare(position, reached) <= 0
  }

  /** It never goes back. */
  past(positions: readonly Position[]): Cursor {
    return new Cursor([...this.positions, ...positions])
  }
}
