import type { JSX } from 'preact'
import type { Schemas } from '../api/client.ts'
import { href, manualHref } from '../route.ts'
import { sentence } from '../ui/format.ts'
import { Icon } from '../ui/icon.tsx'
import { Card } from '../ui/layout.tsx'
import { Link } from '../ui/link.tsx'
import type { Tone } from '../ui/status.tsx'

const TONES: Partial<Record<string, Tone>> = { critical: 'bad', warning: 'warn' }

export function Problems({ problems }: { readonly problems: readonly Schemas['Problem'][] }): JSX.Element | null {
  if (problems.length === 0) return null
  return (
    <Card title="Needs attention">
      <ul class="rows">
        {problems.map(({ kind, severity, region, text, runbook }, at) => {
          const tone = TONES[severity] ?? 'info'
          return (
            <li key={at}>
              <span class={`toned ${tone}`} role="img" aria-label={severity}>
                <Icon name={tone} />
              </span>
              <p>
                {region === undefined || text.includes(region) ? (
                  sentence(text)
                ) : (
                  <>
                    <strong>{region}</strong> {sentence(text)}
                  </>
                )}
              </p>
              {kind === 'rollout-halted' && <Link href={href(['rollouts'])}>Rollouts</Link>}
              <Link href={manualHref(runbook)}>Runbook</Link>
            </li>
          )
        })}
      </ul>
    </Card>
  )
}
