import type { JSX } from 'preact'
import type { Schemas } from '../api/client.ts'
import { href } from '../route.ts'
import { sentence } from '../ui/format.ts'
import { Icon } from '../ui/icon.tsx'
import { Card } from '../ui/layout.tsx'
import { Link } from '../ui/link.tsx'
import { RegionName } from '../ui/region-name.tsx'
import type { Tone } from '../ui/status.tsx'

const TONES: Partial<Record<string, Tone>> = { critical: 'bad', warning: 'warn' }

export function Problems({ problems }: { readonly problems: readonly Schemas['Problem'][] }): JSX.Element | null {
  if (problems.length === 0) return null
  return (
    <Card title="Needs attention">
      <ul class="rows">
        {problems.map(({ kind, severity, region, text, runbook }) => {
          const tone = TONES[severity] ?? 'info'
          const [, anchor] = /runbooks\.md#(.+)/.exec(runbook) ?? []
          return (
            <li key={`${kind} ${region}`}>
              <span class={`toned ${tone}`} role="img" aria-label={severity}>
                <Icon name={tone} />
              </span>
              <p>
                {region !== undefined && !text.includes(region) && (
                  <>
                    <RegionName id={region} />:{' '}
                  </>
                )}
                {sentence(text)} {anchor === undefined && <span class="hint">See docs/{runbook}</span>}
              </p>
              {anchor !== undefined && <Link href={href(['runbooks', anchor])}>Runbook</Link>}
            </li>
          )
        })}
      </ul>
    </Card>
  )
}
