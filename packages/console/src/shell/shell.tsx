import { computed } from '@preact/signals'
import type { JSX } from 'preact'
import { useEffect, useErrorBoundary, useRef } from 'preact/hooks'
import { needsSignIn } from '../api/client.ts'
import { openDialog } from '../change/change-button.tsx'
import { href, manualHref, route } from '../route.ts'
import { overview, overviewProblem } from '../state/overview.ts'
import { Icon } from '../ui/icon.tsx'
import { Page } from '../ui/layout.tsx'
import { Link } from '../ui/link.tsx'
import { Loading, Notice, ProblemNotice } from '../ui/status.tsx'
import { Banners } from './banners.tsx'
import { KeySearch } from './key-search.tsx'
import { CurrentScreen, SCREENS } from './screens.tsx'
import { Account, SignIn } from './session.tsx'
import { ThemeButton } from './theme.tsx'

/** A screen begins anew with another server, so that no answer of one that was cut off stays. */
const server = computed(() => overview.value?.server)

export function Shell(): JSX.Element {
  const { parts, query } = route.value
  const path = `${parts.join('/')}#${query.get('section') ?? query.get('tenant')}`
  const main = useRef<HTMLElement>(null)
  const shown = useRef(path)
  // Another screen begins as a new page does: at the top, for the eye and for the keyboard.
  useEffect(() => {
    if (shown.current === path) return
    shown.current = path
    openDialog.value = undefined
    main.current?.focus({ preventScroll: true })
    scrollTo(0, 0)
  }, [path])
  return (
    <>
      <header class="masthead">
        <button type="button" class="button skip" onClick={() => main.current?.focus()}>
          Skip to the content
        </button>
        <Link class="brand" href={href([])}>
          <Icon name="globe" />
          Meridian
        </Link>
        {!needsSignIn.value && (
          <>
            <Navigation />
            <KeySearch />
          </>
        )}
        <div class="masthead-end">
          {!needsSignIn.value && <Account />}
          <ThemeButton />
        </div>
      </header>
      <main ref={main} tabIndex={-1}>
        {needsSignIn.value ? (
          <SignIn />
        ) : (
          <>
            <Banners />
            <Content key={`${server.value} ${path}`} />
            {openDialog.value}
          </>
        )}
      </main>
      <Source />
    </>
  )
}

function Navigation(): JSX.Element {
  const [first = ''] = route.value.parts
  const nav = useRef<HTMLElement>(null)
  // A narrow window has no room for all names.
  useEffect(() => {
    nav.current?.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'center' })
  }, [first])
  return (
    <nav ref={nav} aria-label="Screens">
      {SCREENS.filter(({ name, isOffered }) => name !== undefined && isOffered?.() !== false).map(({ path, name }) => (
        <Link key={path} href={href([path])} aria-current={path === first ? 'page' : undefined}>
          {name}
        </Link>
      ))}
    </nav>
  )
}

/** A screen that throws leaves the rest of the console working. */
function Content(): JSX.Element {
  const [error] = useErrorBoundary(reportError) as [unknown, unknown]
  if (error !== undefined)
    return (
      <Page title="This screen has failed">
        <Notice tone="bad">Load the page again. The log of the browser has the error.</Notice>
      </Page>
    )
  if (overview.value !== undefined) return <CurrentScreen />
  const problem = overviewProblem.value
  if (problem === undefined) return <Loading />
  return (
    <Page title={problem.status === 403 ? 'You may not see this cluster' : 'Waiting for the server'}>
      <ProblemNotice problem={problem} />
    </Page>
  )
}

function Source(): JSX.Element | null {
  if (overview.value === undefined || needsSignIn.value) return null
  const isLive = overviewProblem.value === undefined
  return (
    <footer class={`source ${isLive ? 'good' : 'bad'}`}>
      {isLive ? 'Live from' : 'Reconnecting to'} {overview.value.server}
      <Link href={manualHref('operating/runbooks.md')}>Runbooks</Link>
      <Link href={manualHref('operating/console.md')}>Help</Link>
    </footer>
  )
}
