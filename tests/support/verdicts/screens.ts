import { THE_ROW } from './question.ts'
import type { Question, Unasked } from './question.ts'

/** Paths below `/console`. What follows a space is a button to press. */
export const SCREENS: readonly Question[] = [
  ['/', ['ap-southeast is lost', THE_ROW], { stopped: [/needs? attention/, THE_ROW] }],
  ['/tenants/shop', ['The database of ap-southeast does not answer']],
  ['/statements/shop', ['The statements of ap-southeast are unknown']],
  ['/outages/shop/ap-southeast', ['Lost transactions not known', 'it is not back']],
  ['/ranges', ['a copy has stopped', 'a copy is silent', 'owner lost']],
  ['/ranges/shop', ['The copy in eu-west has stopped', THE_ROW, /standby [\d.]+ (s|min)/]],
  ['/ranges/shop Transfer…', [/^(?!.*Nothing prevents it).*New owner.*has stopped.*Replication lag [\d.]+ (s|min)/]],
  [
    '/ranges/shop?key=0000000000000000010',
    ['standby not known'],
    { stopped: [/standby [\d.]+ ms/], dead: ['ago not known'] },
  ],
  ['/regions/us-east', ['would have no majority'], { stopped: ['The copy in eu-west has stopped'] }],
  ['/regions/ap-southeast', ['knows no nodes', 'never heard of'], { dead: ['ap-southeast-a not known'] }],
  ['/operations', ['blocked']],
  ['/rollouts/schema/shop', [/ap-southeast.{0,40}(not answer|no answer)/i]],
  ['/tax', [/does not answer/]],
  ['/drills', [/never/i]],
]

export const UNASKED_SCREENS: Unasked = { acts: '', records: '/audit', elsewhere: '/manual' }
