import { parseStatement, SYNC } from '../../../packages/postgres-proxy/src/server-connection.ts'
import { execute, query } from '../../../packages/postgres-proxy/src/testing/raw-client.ts'
import { CLIENT, FLUSH, int16, message } from '../../../packages/postgres-proxy/src/wire/messages.ts'
import type { Form, Statement } from './story.ts'

/** Bytes to send. With `until`, the driver then waits for an answer with one of these letters. */
export interface Piece {
  readonly bytes: Buffer
  readonly until?: string
}

/** What ends with one ReadyForQuery. */
export interface Batch {
  readonly statements: readonly Statement[]
  readonly pieces: readonly Piece[]
  /** The same batch, if its statement with this number fails. */
  failingAt(at: number): Buffer
}

const FAILURE = 'select 1 / 0'
const CONTROL = /^(?:begin|start|commit|rollback)/i

/** Turns statements into messages, with a cache of named statements as real drivers have it. */
export class Driver {
  readonly #names = new Map<string, string>()
  #made = 0

  /** The parts of the statements that are sent before the driver looks at an answer. */
  static rounds(statements: readonly Statement[], form: Form): Statement[][] {
    const isPipeline = ['one query', 'pipelined queries', 'one sync', 'flushed', 'pipelined syncs'].includes(form)
    return isPipeline ? [[...statements]] : statements.map((each) => [each])
  }

  /** Of one round. Those of a pipeline are sent at once. */
  batches(statements: readonly Statement[], form: Form): Batch[] {
    if (statements.some(({ sql }) => sql === 'discard all')) this.#names.clear()
    const unnamed = (each: Statement): Piece[] => [
      { bytes: Buffer.concat([parseStatement('', each.sql), run('', each)]) },
    ]
    switch (form) {
      case 'one query':
        return [queryOf(statements)]
      case 'simple':
      case 'pipelined queries':
        return statements.map((each) => queryOf([each]))
      case 'unnamed':
      case 'pipelined syncs':
        return statements.map((each) => extended([each], unnamed))
      case 'one sync':
        return [extended(statements, unnamed)]
      case 'flushed':
        return [extended(statements, (each) => [...unnamed(each), { bytes: FLUSH, until: 'CE' }])]
      case 'named':
      case 'binary':
      case 'prepared before':
      case 'described first':
        return statements.flatMap((each) => (CONTROL.test(each.sql) ? [queryOf([each])] : this.#named(each, form)))
    }
  }

  /** After an error, it is not known whether they were prepared. */
  forget(statements: readonly Statement[]): void {
    for (const { sql } of statements) this.#names.delete(sql)
  }

  #named(statement: Statement, form: Form): Batch[] {
    const known = this.#names.get(statement.sql)
    const name = known ?? `s${++this.#made}`
    this.#names.set(statement.sql, name)
    const bytes = run(name, statement, form)
    const after = (...pieces: Piece[]): Batch => extended([statement], () => [...pieces, { bytes }])
    if (known !== undefined) return [after()]
    const parse = Buffer.concat([parseStatement(name, statement.sql), message(CLIENT.describe, `S${name}`)])
    if (form === 'described first') return [after({ bytes: Buffer.concat([parse, FLUSH]), until: 'TnE' })]
    if (form !== 'prepared before') return [after({ bytes: parse })]
    return [{ ...extended([], () => []), pieces: [{ bytes: Buffer.concat([parse, SYNC]) }] }, after()]
  }
}

function queryOf(statements: readonly Statement[]): Batch {
  const texts = statements.map(({ sql, values }) =>
    values === undefined ? sql : sql.replaceAll(/\$(\d)/g, (_, n) => `'${values[n - 1]}'`),
  )
  return {
    statements,
    pieces: [{ bytes: query(texts.join(';\n')) }],
    failingAt: (at) => query([...texts.slice(0, at), FAILURE].join(';\n')),
  }
}

function extended(statements: readonly Statement[], piecesOf: (statement: Statement) => Piece[]): Batch {
  const failure = [parseStatement('', FAILURE), run('', { sql: FAILURE }), SYNC]
  return {
    statements,
    pieces: [...statements.flatMap(piecesOf), { bytes: SYNC }],
    failingAt: (at) =>
      Buffer.concat([
        ...statements.slice(0, at).flatMap((each) => piecesOf(each).map(({ bytes }) => bytes)),
        ...failure,
      ]),
  }
}

/** A bigint goes in binary. A named statement is not described again. */
function run(name: string, { values = [] }: Statement, form?: Form): Buffer {
  const formats = values.map((value) => int16(typeof value === 'bigint' ? 1 : 0))
  const encoded = values.map((value) =>
    typeof value === 'bigint' ? Buffer.from(value.toString(16).padStart(16, '0'), 'hex') : Buffer.from(String(value)),
  )
  const parameters = [
    int16(values.length),
    ...formats,
    int16(values.length),
    ...encoded.flatMap((each) => [each.length, each]),
  ]
  const bind = message(CLIENT.bind, '', name, ...parameters, int16(1), int16(form === 'binary' ? 1 : 0))
  return Buffer.concat([bind, ...(name === '' ? [message(CLIENT.describe, 'P')] : []), execute()])
}
