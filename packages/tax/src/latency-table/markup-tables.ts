import { DomUtils, parseDocument, Parser } from 'htmlparser2'
import { Lexer, marked } from 'marked'
import type { MarkedToken } from 'marked'

import { CELL_CHARS_MAX, REGIONS_MAX } from './tables.ts'
import type { Tables } from './tables.ts'

const TITLE = /^(h[1-6]|caption)$/

const lineEndsIn = (text: string): number => text.split('\n').length - 1

export function readMarkdown(text: string, tables: Tables): void {
  let [line, section] = [1, '']
  // Only blocks are parsed, because few cells have inline markup.
  for (const token of new Lexer().blockTokens(text) as MarkedToken[]) {
    if (token.type === 'heading') section = token.text.slice(0, CELL_CHARS_MAX)
    else if (token.type === 'table') {
      tables.begin()
      tables.entitle(section)
      for (const [at, row] of [token.header, ...token.rows].entries()) {
        // The line below the header is a rule.
        tables.add(
          line + at + Math.sign(at),
          row.map((cell) => plain(cell.text)),
        )
      }
    }
    line += lineEndsIn(token.raw)
  }
}

const plain = (cell: string): string =>
  /[*_`[<&\\]/.test(cell) ? DomUtils.textContent(parseDocument(marked.parseInline(cell, { async: false }))) : cell

export function readHtml(text: string, tables: Tables): void {
  let [line, offset] = [1, 0]
  let section = ''
  /** The text of the heading or caption that is open. */
  let title: string | undefined
  let cells: string[] = []
  let cell: { text: string; readonly columns: number; readonly rows: number } | undefined
  /** By column: the text of a cell that spans rows, and how many of them are still to come. */
  let spans: { readonly text: string; rows: number }[] = []
  const addSpans = (): void => {
    for (let span = spans[cells.length]; span !== undefined && span.rows > 0; span = spans[cells.length]) {
      span.rows -= 1
      cells.push(span.text)
    }
  }
  const parser: Parser = new Parser({
    onopentag(name, { colspan, rowspan }): void {
      if (name === 'table') {
        tables.begin()
        tables.entitle(section)
        spans = []
      } else if (name === 'tr') {
        line += lineEndsIn(text.slice(offset, parser.startIndex))
        offset = parser.startIndex
      } else if (name === 'td' || name === 'th') {
        cell = { text: '', columns: Math.min(Number(colspan) || 1, REGIONS_MAX), rows: Number(rowspan) || 1 }
      } else if (cell !== undefined) cell.text += ' '
      else if (TITLE.test(name)) title = ''
    },
    ontext(more): void {
      if (cell !== undefined) cell.text += more
      else if (title !== undefined) title += more
    },
    onclosetag(name): void {
      if (name === 'tr') {
        addSpans()
        tables.add(line, cells)
        cells = []
      } else if (cell !== undefined && (name === 'td' || name === 'th')) {
        addSpans()
        for (let at = 0; at < cell.columns; at += 1) {
          const shown = at === 0 ? cell.text : ''
          spans[cells.length] = { text: shown, rows: cell.rows - 1 }
          cells.push(shown)
        }
        tables.checkWidth(line, cells.length)
        cell = undefined
      } else if (title !== undefined && TITLE.test(name)) {
        if (name === 'caption') tables.entitle(title)
        else section = title.slice(0, CELL_CHARS_MAX)
        title = undefined
      }
    },
  })
  parser.end(text)
}
