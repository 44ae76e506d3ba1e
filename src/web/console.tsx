/** The entry point of the console page: login, navigation, connection state, and the verdict as a screen-reader status. */

import { render, type VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { Group } from './access/groups.tsx'
import { Archives } from './archive/archive.tsx'
import { Drills } from './drills.tsx'
import { Incidents, IncidentView } from './incidents.tsx'
import { type Live, useLive } from './live.ts'
import { Navigation } from './navigation.tsx'
import { Objects } from './objects.tsx'
import { toList, under, useMay } from './objects/rights.ts'
import { Alerts } from './operations/alerts.tsx'
import { BackgroundTasks } from './operations/background-tasks.tsx'
import { Machines } from './operations/machines.tsx'
import { Overview, verdictOf } from './overview/overview.tsx'
import { Migrations } from './replication/migrations.tsx'
import { Replication } from './replication/rules.tsx'
import { linkTo, type Route, useRoute } from './route.ts'
import { change } from './api.ts'
import { finishSingleSignOn, LoginPage } from './login.tsx'
import { useSubmit } from './manage/forms.tsx'
import { OwnKeys } from './manage/keys.tsx'
import { Quotas } from './manage/quotas.tsx'
import type { UploadQueue } from './manage/upload-queue.ts'
import { Uploads, useUploads } from './manage/uploads.tsx'
import { Access } from './manage/users.tsx'
import { Volumes } from './manage/volumes.tsx'
import { type Right, SessionContext, useRights, useSessionView } from './session.ts'
import { StatusIcon } from './labels.tsx'

interface ViewEntry {
  readonly name: string
  readonly at: string
  readonly needs: readonly Right[]
  /** Absent from a read-only console. */
  readonly changes?: true
  readonly needsLogin?: true
}

/** The views of the first day come first. */
const views: readonly ViewEntry[] = [
  { name: 'Overview', at: '', needs: ['Monitor'] },
  { name: 'Objects', at: 'objects', needs: [] },
  { name: 'Archive', at: 'archive', needs: ['Monitor'] },
  { name: 'Access', at: 'access', needs: ['ReadAccess'], changes: true },
  { name: 'Machines', at: 'machines', needs: ['Monitor'] },
  { name: 'Alerts', at: 'alerts', needs: ['Monitor'], changes: true, needsLogin: true },
  { name: 'Incidents', at: 'incidents', needs: ['Monitor'] },
  { name: 'Replication', at: 'replication', needs: ['Monitor'] },
  { name: 'Migrations', at: 'migrations', needs: ['Monitor'] },
  { name: 'Volumes', at: 'volumes', needs: [] },
  { name: 'Quotas', at: 'quotas', needs: ['Quotas'], changes: true },
  { name: 'Drills', at: 'drills', needs: ['Monitor'] },
  { name: 'My keys', at: 'keys', needs: [], needsLogin: true },
]

/** The pages that belong to another view's entry in the navigation. */
const parents: ReadonlyMap<string, string> = new Map([
  ['object', 'objects'],
  ['group', 'access'],
  ['nodes', 'machines'],
  ['tasks', 'machines'],
])

/** Volumes are objects in a reserved bucket. A grant on one volume gives only the second right. */
const toSeeVolumes = [toList('.volumes', ''), under('GetObject', '.volumes', '')]

interface ViewProps {
  readonly route: Route
  readonly live: Live
  readonly uploads: UploadQueue
}

function View({ route, live, uploads }: ViewProps): VNode {
  const [view, id] = route
  if (view === 'incidents') {
    return id === undefined ? <Incidents state={live.state} /> : <IncidentView id={id} state={live.state} />
  }
  if (view === 'archive') return <Archives state={live.state} isAdding={id === 'add'} />
  if (view === 'tasks') return <BackgroundTasks />
  if (view === 'drills') return <Drills />
  if (view === 'machines' || view === 'nodes') return <Machines state={live.state} />
  if (view === 'replication') return <Replication state={live.state} />
  if (view === 'migrations') return <Migrations />
  if (view === 'group') return <Group key={id} name={id ?? ''} />
  if (view === 'volumes') return <Volumes name={id ?? ''} />
  if (view === 'keys') return <OwnKeys />
  if (view === 'alerts') return <Alerts />
  if (view === 'quotas') return <Quotas />
  if (view === 'access') return <Access name={id} />
  return view === 'objects' || view === 'object' ? (
    <Objects route={route} state={live.state} uploads={uploads} />
  ) : (
    <Overview live={live} />
  )
}

function Account({ name, onLogout }: { readonly name: string; readonly onLogout: () => void }): VNode {
  const { onSubmit, error } = useSubmit(() => change('/api/logout', {}).then(onLogout))
  return (
    <form class="account" onSubmit={onSubmit}>
      <span class="note">{error === undefined ? name : `Still logged in: ${error}`}</span>
      <button type="submit">Log out</button>
    </form>
  )
}

/** `user` is empty without a login. */
function Page({ user, onLogout }: { readonly user: string; readonly onLogout: () => void }): VNode {
  const { may, canChange } = useRights()
  const route = useRoute()
  const hasStatus = may('Monitor')
  const live = useLive(hasStatus)
  const uploads = useUploads()
  const main = useRef<HTMLElement>(null)
  const shown = useRef(route)
  const { state, connected } = live
  const [tone, word] = state === undefined ? (['busy', 'Connecting'] as const) : verdictOf(state)
  const mayData = useMay(toSeeVolumes).may
  const hasVolumes = route[0] === 'volumes' || toSeeVolumes.some(mayData)
  const offered = views
    .filter(({ at }) => hasVolumes || at !== 'volumes')
    .filter(
      ({ needs, changes, needsLogin }) =>
        needs.every(may) && (canChange || changes !== true) && (user !== '' || needsLogin !== true),
    )
  const asked = parents.get(route[0] ?? '') ?? route[0] ?? ''
  const view = (offered.find(({ at }) => at === asked) ?? offered[0])?.at ?? ''

  useEffect(() => {
    document.title = hasStatus ? `${word} · Holdfast` : 'Holdfast'
  }, [hasStatus, word])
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
        <Navigation views={offered} current={view} />
        <p class="now" role="status">
          {hasStatus && (
            <>
              <StatusIcon tone={connected ? tone : 'bad'} /> {connected ? word : 'Console disconnected'}
            </>
          )}
        </p>
        {user !== '' && <Account name={user} onLogout={onLogout} />}
      </header>
      <main ref={main} id="content" tabIndex={-1} class={connected ? undefined : 'past'}>
        <View route={view === asked ? route : [view]} live={live} uploads={uploads} />
        <Uploads queue={uploads} />
      </main>
    </>
  )
}

function App({ failure }: { readonly failure: string | undefined }): VNode {
  const notice = useRef(failure)
  const [session, refresh] = useSessionView()
  useEffect(() => {
    if (session?.user) notice.current = 'your session has ended: log in again'
  }, [session])
  const onLogout = (): void => {
    notice.current = undefined
    refresh()
  }
  if (session === undefined) return <main class="note">Waiting for the console’s server.</main>
  if (session.user === null)
    return <LoginPage hasSingleSignOn={session.hasSingleSignOn === true} notice={notice.current} done={refresh} />
  const { name } = session.user
  // The key discards all state when another tab logs in as another user.
  return (
    <SessionContext.Provider value={session}>
      <Page key={name} user={session.displayName || name} onLogout={onLogout} />
    </SessionContext.Provider>
  )
}

function skipTo(event: Event, target: HTMLElement | null): void {
  event.preventDefault()
  target?.focus()
}

const root = document.getElementById('console')
if (root !== null) {
  const failure = await finishSingleSignOn()
  root.replaceChildren()
  render(<App failure={failure} />, root)
}
