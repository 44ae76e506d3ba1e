/** Form fields for the operations on machines, copies, volumes and keys. */

import type { ComponentChildren, VNode } from 'preact'
import { useId } from 'preact/hooks'
import { Field } from '../manage/forms.tsx'

interface CheckProps {
  readonly label: string
  readonly name: string
  /** The flag of the command line, which a refusal of the cluster may name. */
  readonly flag?: string
  readonly initial?: boolean
}

export function Check({ label, name, flag, initial = false }: CheckProps): VNode {
  return (
    <label class="option">
      <input type="checkbox" name={name} value="true" defaultChecked={initial} />
      <span>
        {label} {flag !== undefined && <code>{flag}</code>}
      </span>
    </label>
  )
}

/** Options that most users leave as they are. */
export function MoreOptions({ children }: { readonly children: ComponentChildren }): VNode {
  return (
    <details class="more-options">
      <summary>More options</summary>
      <div class="fields">{children}</div>
    </details>
  )
}

/** The key of another store. `new-password` keeps the browser from filling in the key of the login. */
export function RemoteKey({ required }: { readonly required: boolean }): VNode {
  return (
    <>
      <Field label="Access key" name="accessKeyId" required={required} />
      <Field
        label="Secret key"
        name="secretAccessKey"
        type="password"
        autocomplete="new-password"
        required={required}
      />
    </>
  )
}

export function RemoteCa({ hint }: { readonly hint: string }): VNode {
  const id = useId()
  return (
    <div class="field">
      <label for={id}>CA certificate</label>
      <textarea id={id} name="ca" rows={3} spellcheck={false} aria-describedby={`${id}-hint`} />
      <small id={`${id}-hint`}>PEM text. {hint}</small>
    </div>
  )
}
