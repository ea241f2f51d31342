import { isMeridianError } from '@meridian/topology'
import type { ErrorCode } from '@meridian/topology'

/**
 * Servers refuse some changes whose result exists already. For the user, that is a success. The change is sent first, so
 * that a repeated operation id still gets its first answer.
 *
 * @param refusals the codes with which a server may refuse such a change
 * @param present reads the state after a refusal; undefined if it is not the wanted one
 */
export async function changedOrPresent<Changed, Present>(
  change: () => Promise<Changed>,
  refusals: readonly ErrorCode[],
  present: () => Promise<Present | undefined> | Present | undefined,
): Promise<{ readonly changed: Changed } | { readonly present: Present }> {
  try {
    return { changed: await change() }
  } catch (error) {
    if (!isMeridianError(error) || !refusals.includes(error.code)) throw error
    const found = await present()
    if (found === undefined) throw error
    return { present: found }
  }
}
