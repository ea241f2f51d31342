import { endPauses, pauseOf, rangesForPerson } from '@meridian/global'
import { TakeoverServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { pauseNotes } from '../paused-takeovers.ts'
import { feature } from './feature.ts'

export const takeoverPause = feature({
  open: ({ globalStore: store, globalView: view, clock, wallMs }, { hlc, log }) => ({
    globalDuties: [(...leading) => endPauses({ store, view, hlc, clock, wallMs, log }, ...leading)],
  }),
  services: (_, { global }) => [implement(TakeoverServiceDefinition, global.takeover)],
  notes: pauseNotes,
  metrics: ({ globalView, authority }) => ({
    takeoversPaused: pauseOf(globalView) !== undefined,
    forPerson: authority
      .regions()
      .map(({ region, record }) => [region, rangesForPerson(globalView.journal, region, record)]),
  }),
})
