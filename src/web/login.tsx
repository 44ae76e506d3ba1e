/** Login by key and by single sign-on. The page sends a secret once and stores it nowhere. */

import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { callbackPath } from '../console/protocol.ts'
import { postJson } from './api.ts'
import { ErrorNote } from './labels.tsx'
import { Field, useSubmit } from './manage/forms.tsx'

/** Keeps the requested view while the browser is at the provider. */
const viewItem = 'view-before-login'

async function beginSingleSignOn(): Promise<void> {
  const { url } = await postJson<{ readonly url: string }>('/api/oidc/begin', {})
  sessionStorage.setItem(viewItem, location.hash)
  location.assign(url)
}

/** Completes the login if the provider has just sent the browser back. Resolves to the reason if that fails. */
export async function finishSingleSignOn(): Promise<string | undefined> {
  const { pathname, search } = location
  if (pathname !== callbackPath) return undefined
  try {
    // A reload must not send the code again.
    history.replaceState(null, '', `/${sessionStorage.getItem(viewItem) ?? ''}`)
    await postJson(`/api/oidc/finish${search}`, {})
    return undefined
  } catch (error) {
    return error instanceof Error ? error.message : String(error)
  }
}

function SingleSignOn({ notice }: Pick<LoginProps, 'notice'>): VNode {
  const { onSubmit, busy, error = notice } = useSubmit(beginSingleSignOn)
  return (
    <form class="fields" method="post" onSubmit={onSubmit}>
      {error !== undefined && !busy && <ErrorNote error={error} />}
      <button type="submit" class="main" disabled={busy}>
        Log in with single sign-on
      </button>
    </form>
  )
}

interface LoginProps {
  readonly hasSingleSignOn: boolean
  /** Why the last single sign-on failed, or that the session has ended. */
  readonly notice: string | undefined
  readonly done: () => void
}

export function LoginPage({ hasSingleSignOn, notice, done }: LoginProps): VNode {
  const { onSubmit, busy, error } = useSubmit(async (values) => {
    await postJson('/api/login', values)
    done()
  })
  useEffect(() => {
    document.title = 'Log in · Holdfast'
  }, [])
  return (
    <main class="login">
      <div class="panel fields">
        <h1>Log in to Holdfast</h1>
        {hasSingleSignOn && <SingleSignOn notice={notice} />}
        <form class="fields" method="post" onSubmit={onSubmit}>
          <p class="note">
            {hasSingleSignOn ? 'Or use' : 'Use'} the same access key as on the command line. The console can do only
            what your key allows.
          </p>
          <Field label="Access key" name="accessKeyId" autocomplete="username" required autofocus />
          <Field label="Secret key" name="secretAccessKey" type="password" autocomplete="current-password" required />
          {error !== undefined && <ErrorNote error={error} />}
          <button type="submit" class={hasSingleSignOn ? undefined : 'main'} disabled={busy}>
            Log in
          </button>
        </form>
      </div>
    </main>
  )
}
