import { jsonText } from '@meridian/topology'
import { colored, plain } from '../print/paint.ts'
import { cutTo } from '../print/table.ts'
import type { Layout } from '../print/table.ts'
import { printable } from '../print/printable.ts'

/** Where a program writes; `process.stdout` is one. */
export interface Sink {
  write(chunk: string | Uint8Array): unknown
  readonly isTTY?: boolean
  readonly columns?: number
}

export interface Sinks {
  readonly stdout: Sink
  readonly stderr: Sink
}

/** Width used when the terminal does not report one. */
const COLUMNS_DEFAULT = 80

const ITEMS_PER_WRITE = 1000
const LOG_PROGRESS_EVERY_MS = 5_000

/** Returns to the start of the line and clears it. */
const WIPE = '\r\u001b[2K'

/** Writes data to stdout and everything else to stderr. */
export class Terminal {
  readonly json: boolean
  /** True when stdout is a terminal. */
  readonly interactive: boolean
  readonly layout: Layout
  readonly #sinks: Sinks
  readonly #quiet: boolean
  readonly #completed: (text: string) => string
  #progress = false
  #lastProgress = ''

  /** @param completed adds to the commands that a note suggests what they need to reach the same cluster */
  constructor(
    sinks: Sinks,
    options: { readonly json: boolean; readonly quiet: boolean; readonly color: boolean },
    completed = (text: string): string => text,
  ) {
    this.#completed = completed
    this.#sinks = sinks
    this.#quiet = options.quiet
    this.json = options.json
    this.interactive = sinks.stdout.isTTY === true && !options.json
    this.layout = {
      // A program that reads the output needs whole names and one line per row.
      width: this.interactive ? Math.max(COLUMNS_DEFAULT, sinks.stdout.columns ?? 0) : Number.POSITIVE_INFINITY,
      paint: options.color && this.interactive ? colored : plain,
    }
  }

  /** Lines for people; the text must be printable already. */
  print(...lines: readonly string[]): void {
    this.printAll(lines)
  }

  /** A long list cannot be spread into arguments. */
  printAll(lines: readonly string[]): void {
    this.#wipe()
    if (lines.length > 0) this.#sinks.stdout.write(`${lines.join('\n')}\n`)
  }

  /** The one document of a command with --json. */
  document(value: unknown): void {
    this.#wipe()
    this.#sinks.stdout.write(`${jsonText(value)}\n`)
  }

  /** As `document({ [name]: items, ...rest })`, written in parts: a million items would not fit into one string. */
  listDocument(name: string, items: Iterable<unknown>, rest: object): void {
    const empty = jsonText({ [name]: [], ...rest })
    const listEnd = empty.indexOf('[]') + 1
    let text = empty.slice(0, listEnd)
    let count = 0
    this.#wipe()
    for (const item of items) {
      text += `${count === 0 ? '' : ','}\n${jsonText(item)}`.replaceAll('\n', '\n    ')
      count += 1
      if (count % ITEMS_PER_WRITE > 0) continue
      this.#sinks.stdout.write(text)
      text = ''
    }
    this.#sinks.stdout.write(`${text}${count === 0 ? '' : '\n  '}${empty.slice(listEnd)}\n`)
  }

  /** One of several documents of a command that keeps printing, on one line. */
  documentLine(value: unknown): void {
    this.#wipe()
    this.#sinks.stdout.write(`${jsonText(value, 'line')}\n`)
  }

  /** Prints the document with --json, else the lines. */
  show(document: () => unknown, lines: () => readonly string[]): void {
    if (this.json) this.document(document())
    else this.printAll(lines())
  }

  /** Unchanged bytes; only for --raw. */
  raw(bytes: Uint8Array): void {
    this.#sinks.stdout.write(bytes)
  }

  /** Clears the screen, for a view that is printed again and again. */
  clear(): void {
    if (this.interactive) this.#sinks.stdout.write('\u001b[H\u001b[2J')
  }

  /** Progress and remarks; silent with --quiet. */
  note(text: string): void {
    this.#wipe()
    if (!this.#quiet) this.#sinks.stderr.write(`${printable(this.#completed(text))}\n`)
  }

  /** One progress line that replaces the previous one; only on a terminal. */
  progress(text: string): void {
    const { stderr } = this.#sinks
    this.#lastProgress = text
    if (this.#quiet || stderr.isTTY !== true) return
    const width = Math.max(1, (stderr.columns ?? COLUMNS_DEFAULT) - 1)
    stderr.write(`${WIPE}${cutTo(printable(text), width)}`)
    this.#progress = true
  }

  /** Until disposed, writes the latest text of `progress` as a note now and then, if stderr is a file or a pipe. */
  logProgress(): Disposable {
    const log = (): void => {
      if (this.#sinks.stderr.isTTY !== true && this.#lastProgress !== '') this.note(this.#lastProgress)
    }
    const timer = setInterval(log, LOG_PROGRESS_EVERY_MS).unref()
    return { [Symbol.dispose]: () => clearInterval(timer) }
  }

  /** Removes the line of `progress` before other output. */
  #wipe(): void {
    if (!this.#progress) return
    this.#progress = false
    this.#sinks.stderr.write(WIPE)
  }
}
