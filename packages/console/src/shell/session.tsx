import type { JSX } from 'preact'
import { useQuery } from '../api/use-query.ts'
import type { QueryState } from '../api/use-query.ts'
import { identity } from '../state/identity.ts'
import { overviewProblem } from '../state/overview.ts'
import { Command } from '../ui/command.tsx'
import { Card, Facts, Page } from '../ui/layout.tsx'
import { ProblemNotice } from '../ui/status.tsx'

interface Session {
  readonly canLogIn?: boolean
  readonly isLoggedIn?: boolean
  /** `meridian console` passes the calls on. */
  readonly isRelayed?: boolean
}

export const useSession = (): QueryState<Session> =>
  useQuery(async (signal) => (await (await fetch('/console/session', { signal })).json()) as Session, [])

async function signOut(): Promise<void> {
  await fetch('/console/logout', { method: 'POST' })
  location.reload()
}

/** In place of every screen while the server does not know who calls. */
export function SignIn(): JSX.Element {
  const { canLogIn = false, isLoggedIn = false } = useSession().data ?? {}
  const refusal = overviewProblem.value
  const next = new URLSearchParams({ next: location.pathname + location.search })
  return (
    <div class="alone">
      <Page title="Sign in" lead="The server needs to know who you are.">
        {isLoggedIn && refusal && <ProblemNotice problem={refusal} />}
        {canLogIn && (
          <a class="button primary" href={`/console/login?${next.toString()}`}>
            Sign in with your organization
          </a>
        )}
        <Card title="From a terminal" hint="This opens the console with the identity of your command line.">
          <Command words={['console']} />
        </Card>
      </Page>
    </div>
  )
}

export function Account(): JSX.Element | null {
  const session = useSession().data
  if (identity.value === undefined) return null
  const { subjects, roles, permissions } = identity.value
  return (
    <>
      <button type="button" class="button quiet account" popovertarget="account">
        <span>{subjects[0]?.replace(/^\w+:/, '') ?? 'No identity'}</span>
      </button>
      <div id="account" popover="auto">
        <div class="stack tight">
          {subjects.length === 0 && <p>This cluster runs without TLS, so it checks nobody.</p>}
          <Facts
            of={{
              'You are': subjects.join(', '),
              Roles: roles.join(', '),
              Permissions: permissions.includes('*:*') ? 'all' : permissions.join(', '),
            }}
          />
          {session?.isLoggedIn && (
            <button type="button" class="button" onClick={() => void signOut()}>
              Sign out
            </button>
          )}
        </div>
      </div>
    </>
  )
}
