import { CsvError, parse } from 'csv-parse/sync'

export interface CsvOptions {
  /** The one that occurs in the most lines separates the cells. Of equals, the first does. */
  readonly delimiters: readonly string[]
  /** A line that begins with this is left out. */
  readonly comment: string
  /** Gets each row that is not empty. It may throw, to end the reading at a limit. */
  readonly onRow: (line: number, cells: string[]) => void
  readonly refuse: (line: number, what: string) => never
}

/** Reads CSV as spreadsheets export it, from a text with LF as line end. A first line `sep=;` names the delimiter. */
export function readCsv(text: string, { delimiters, comment, onRow, refuse }: CsvOptions): void {
  const [, named] = /^sep=(.)\n/i.exec(text) ?? []
  const body = named === undefined ? text : text.slice('sep=,'.length)
  const lines = body.replaceAll(new RegExp(`"[^"]*"|^${comment}.*`, 'gm'), '').split('\n')
  const counts = delimiters.map((mark) => lines.filter((line) => line.trim().includes(mark)).length)
  let lastLine = 0
  try {
    parse(body, {
      delimiter: named ?? delimiters[counts.indexOf(Math.max(...counts))] ?? ',',
      comment,
      comment_no_infix: true,
      relax_column_count: true,
      relax_quotes: true,
      skip_empty_lines: true,
      trim: true,
      on_record: (cells: string[], { lines: line }): null => {
        lastLine = line
        if (cells.some((cell) => cell !== '')) onRow(line, cells)
        return null
      },
    })
  } catch (error) {
    if (!(error instanceof CsvError)) throw error
    refuse(lastLine + 1, 'a quotation mark is not closed, or text follows it: write "" for the mark itself')
  }
}
