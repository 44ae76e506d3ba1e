/** The login form. The page sends the secret once and stores it nowhere. */

import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { postJson } from './api.ts'
import { ErrorNote } from './labels.tsx'
import { Field, useSubmit } from './manage/forms.tsx'

export function LoginPage({ done }: { readonly done: () => void }): VNode {
  const { onSubmit, busy, error } = useSubmit(async (values) => {
    await postJson('/api/login', values)
    done()
  })
  useEffect(() => {
    document.title = 'Log in · Holdfast'
  }, [])
  return (
    <main class="login">
      <form class="panel fields" method="post" onSubmit={onSubmit}>
        <h1>Log in to Holdfast</h1>
        <p class="note">
          Use the same access key as on the command line. The console can do only what your key allows.
        </p>
        <Field label="Access key" name="accessKeyId" autocomplete="username" required autofocus />
        <Field label="Secret key" name="secretAccessKey" type="password" autocomplete="current-password" required />
        {error !== undefined && <ErrorNote error={error} />}
        <button type="submit" class="main" disabled={busy}>
          Log in
        </button>
      </form>
    </main>
  )
}
