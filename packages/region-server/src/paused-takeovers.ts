import { pauseOf, pauseText } from '@meridian/global'
import type { GlobalView } from '@meridian/global'
import type { NodeOperationServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'

type Parts = { readonly globalView: Pick<GlobalView, 'record'> }
type Explain = Pick<HandlersOf<typeof NodeOperationServiceDefinition>, 'explain'>

/** A line about the pause of takeovers, if there is one. It is not among what is impaired: commands wait until nothing is. */
export function pauseNotes({ globalView }: Parts): string[] {
  const pause = pauseOf(globalView)
  return pause === undefined ? [] : [pauseText(pause)]
}

/** The same explanations, with the pause. The controller of a region does not know of it. */
export function explainWithPause(parts: () => Parts, calls: Explain): Explain {
  return {
    explain: async (request, call) => {
      const { findings, ...rest } = await calls.explain(request, call)
      const paused = request.nodeId === '' ? pauseNotes(parts()).map((says) => ({ about: 'takeover', says })) : []
      return { ...rest, findings: [...findings, ...paused] }
    },
  }
}
