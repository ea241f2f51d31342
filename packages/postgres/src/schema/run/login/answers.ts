import { HEADER_BYTES } from '../../../db/wire-format.ts'
import { errorIn, typeOf, wireMessage } from '../wire.ts'
import { areAllEqual } from './equalize.ts'

// `meridian schema run` runs a migration tool's statement in several regions' databases, but the tool expects one response.
// These helpers compare, merge and redact the responses when the databases hold or own different tenants. An answer is a list
// of raw protocol messages: `D` is DataRow, `C` is CommandComplete, and `E` is ErrorResponse.

type Answer = readonly Buffer[]

/** The SQLSTATE classes for bad data and violated constraints. */
const ABOUT_ROWS = /^2[23]/

export const haveSameRows = (answers: readonly Answer[]): boolean =>
  areAllEqual(
    answers.map((answer) => answer.flatMap((each) => (typeOf(each) === 'D' ? each.toString('hex') : [])).toSorted()),
  )

const countIn = (message: Buffer): number =>
  typeOf(message) === 'C' ? Number(/ (\d+)\0$/.exec(message.toString('latin1', HEADER_BYTES))?.[1] ?? 0) : 0

/** The sum of the row counts in an answer's command tags. */
export const countOf = (answer: Answer): number => answer.reduce((sum, message) => sum + countIn(message), 0)

/** Returns the first answer, with the sum of all answers' row counts in its command tag. */
export function withSumOfCounts(answers: readonly Answer[]): Buffer[] {
  const tagOf = (message: Buffer): string =>
    message.toString('latin1', HEADER_BYTES).replace(/\d+\0$/, `${countOf(answers.flat())}\0`)
  return (answers[0] ?? []).map((message) => (typeOf(message) === 'C' ? wireMessage('C', tagOf(message)) : message))
}

/**
 * Returns the answer with the greatest row count of any database. A tool that repeats a statement until it changes no row
 * must go on until no database has any left.
 */
export function withGreatestCount(answer: Answer, others: readonly Answer[]): Buffer[] {
  const tags = others.flat().filter((each) => typeOf(each) === 'C')
  return answer.map((own) =>
    typeOf(own) === 'C' ? tags.reduce((most, each) => (countIn(each) > countIn(most) ? each : most), own) : own,
  )
}

/**
 * Removes the detail, the context and the quoted value from an error that may reveal a row. The tool might store the error in
 * every region, including one that must not have that row.
 *
 * @param report shows the removed values to the user instead
 */
export function withoutValues(answer: Answer, report: (text: string) => void): Buffer[] {
  return answer.map((message) => {
    const error = errorIn([message])
    if (error === undefined) return message
    const fields = message.toString('utf8', HEADER_BYTES).split('\0')
    const detail = ABOUT_ROWS.test(error.code) ? fields.find((field) => field.startsWith('D'))?.slice(1) : undefined
    const text = error.message.replace(/(invalid input [^:]*: |value |out of range: )".*"/s, '$1"..."')
    if (detail === undefined && text === error.message) return message
    report(
      `The tool is not given these values, which it might store in every region: ${error.message}. ${detail ?? ''}`.trim(),
    )
    const kept = fields.filter((field) => !/^[DW]/.test(field))
    return wireMessage('E', kept.map((field) => (field.startsWith('M') ? `M${text}` : field)).join('\0'))
  })
}
