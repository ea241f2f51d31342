import { Refusal } from '../problem.ts'
import { all, as } from '../statement.ts'

export const sameValues = (advice: string): Refusal =>
  new Refusal('sequence', `Regions could draw the same values. ${advice}`)

/** Refuses the options of a new sequence or identity with which it would not keep the offset of its database. */
export function checkSequenceOptions(options: unknown): void {
  for (const { defname, arg } of all(options, 'DefElem')) {
    if (defname === 'unlogged' || (defname === 'cycle' && as(arg, 'Boolean')?.boolval === true))
      throw sameValues(`Leave out ${defname.toUpperCase()}.`)
    if (defname === 'increment' && Number(as(arg, 'Integer')?.ival ?? as(arg, 'Float')?.fval) < 0)
      throw sameValues('Let the sequence count upwards.')
  }
}
