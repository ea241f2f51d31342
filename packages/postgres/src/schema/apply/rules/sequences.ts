import { Refusal } from '../../definitions/problem.ts'
import { all, as } from '../../definitions/statement.ts'

// Meridian keeps ids unique across regions by interleaving sequences: each database generates every 16th value, from its own
// offset. The planner of `schema apply` uses these helpers to refuse migrations that would break that.

export const sameValues = (advice: string): Refusal =>
  new Refusal('sequence', `Regions could generate the same values. ${advice}`)

/** Refuses the options with which a new sequence or identity column could lose its database's offset. */
export function checkSequenceOptions(options: unknown): void {
  for (const { defname, arg } of all(options, 'DefElem')) {
    if (defname === 'unlogged' || (defname === 'cycle' && as(arg, 'Boolean')?.boolval === true))
      throw sameValues(`Leave out ${defname.toUpperCase()}.`)
    if (defname === 'increment' && Number(as(arg, 'Integer')?.ival ?? as(arg, 'Float')?.fval) < 0)
      throw sameValues('Let the sequence count upwards.')
  }
}
