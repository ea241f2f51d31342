import { MeridianError } from '@meridian/topology'

import { tidy } from './cell.ts'

/** The data is stored per pair. */
export const REGIONS_MAX = 1000
const CELLS_MAX = 1_100_000
/** The rest of a longer cell is ignored. */
export const CELL_CHARS_MAX = 300

export interface Row {
  /** Starts at 1, as in editors. */
  readonly line: number
  readonly cells: readonly string[]
}

export const refusalAt = (file: string, line: number, what: string): MeridianError =>
  new MeridianError('CONFIG_INVALID', `${file}:${line} ${what}`, { details: { file } })

/** Collects the tables of a file from a parser, and stops it at the first row that exceeds a limit. */
export class Tables {
  readonly all: Row[][] = [[]]
  /** What the page says above a table, the nearest first: its caption, and the heading of its section. */
  readonly titles = new Map<readonly Row[], string[]>()
  readonly #file: string
  #cells = 0

  constructor(file: string) {
    this.#file = file
  }

  readonly refuse = (line: number, what: string): never => {
    throw refusalAt(this.#file, line, what)
  }

  /** Later rows belong to another table. */
  begin(): void {
    this.all.push([])
  }

  /** Gives the current table a title that is nearer than those that it has. */
  entitle(text: string): void {
    const rows = this.all.at(-1) ?? []
    this.titles.set(rows, [tidy(text).slice(0, CELL_CHARS_MAX), ...(this.titles.get(rows) ?? []).slice(0, 1)])
  }

  readonly add = (line: number, cells: readonly string[]): void => {
    this.checkWidth(line, cells.findLastIndex((cell) => cell !== '') + 1)
    const kept = cells.slice(0, REGIONS_MAX + 1).map((cell) => tidy(cell).slice(0, CELL_CHARS_MAX))
    this.#cells += kept.length
    if (this.#cells > CELLS_MAX) this.refuse(line, `more than ${CELLS_MAX} cells: leave only round trips in the file`)
    if (kept.some((cell) => cell !== '')) this.all.at(-1)?.push({ line, cells: kept })
  }

  /** A matrix has a column for each region, and one for the names. */
  checkWidth(line: number, columns: number): void {
    if (columns > REGIONS_MAX + 1) this.refuse(line, `too many columns: leave at most ${REGIONS_MAX} regions`)
  }
}
