/** The entry point of the console page: navigation, connection state, and the verdict as a screen-reader status. */

import { render, type VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { Drills } from './drills.tsx'
import { Incidents, IncidentView } from './incidents.tsx'
import { type Live, useLive } from './live.ts'
import { Objects } from './objects.tsx'
import { Overview, verdictOf } from './overview.tsx'
import { linkTo, type Route, useRoute } from './route.ts'
import { StatusIcon } from './labels.tsx'

const views = [
  { name: 'Overview', at: '' },
  { name: 'Incidents', at: 'incidents' },
  { name: 'Objects', at: 'objects' },
  { name: 'Drills', at: 'drills' },
]

function View({ route, live }: { readonly route: Route; readonly live: Live }): VNode {
  const [view, id] = route
  if (view === 'incidents') {
    return id === undefined ? <Incidents state={live.state} /> : <IncidentView id={id} state={live.state} />
  }
  if (view === 'drills') return <Drills />
  return view === 'objects' || view === 'object' ? (
    <Objects route={route} state={live.state} />
  ) : (
    <Overview live={live} />
  )
}

function Page(): VNode {
  const route = useRoute()
  const live = useLive()
  const main = useRef<HTMLElement>(null)
  const shown = useRef(route)
  const { state, connected } = live
  const [tone, word] = state === undefined ? (['busy', 'Connecting'] as const) : verdictOf(state)
  const view = route[0] === 'object' ? 'objects' : (route[0] ?? '')

  useEffect(() => {
    document.title = `${word} · Holdfast`
  }, [word])
  useEffect(() => {
    // After navigation, move the focus to the new heading, because the link that had it is gone.
    if (shown.current !== route) main.current?.querySelector('h1')?.focus()
    shown.current = route
  }, [route])

  return (
    <>
      <a class="skip" href="#content" onClick={(event) => skipTo(event, main.current)}>
        Skip to the content
      </a>
      <header class="top">
        <a class="brand" href={linkTo()}>
          Holdfast
        </a>
        <nav aria-label="Views">
          {views.map(({ name, at }) => (
            <a key={at} href={linkTo(at)} aria-current={view === at ? 'page' : undefined}>
              {name}
            </a>
          ))}
        </nav>
        <p class="now" role="status">
          <StatusIcon tone={connected ? tone : 'bad'} /> {connected ? word : 'Console disconnected'}
        </p>
      </header>
      <main ref={main} id="content" tabIndex={-1} class={connected ? undefined : 'past'}>
        <View route={route} live={live} />
      </main>
    </>
  )
}

function skipTo(event: Event, target: HTMLElement | null): void {
  event.preventDefault()
  target?.focus()
}

const root = document.getElementById('console')
if (root !== null) {
  root.replaceChildren()
  render(<Page />, root)
}
