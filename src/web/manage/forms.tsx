/** Form fields, and the button that opens a form in a modal dialog. Every change in the console goes through one. */

import type { ComponentChildren, VNode } from 'preact'
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { messageOf } from '../api.ts'
import { ErrorNote } from '../labels.tsx'

/** A form's fields by name. */
export type Values = Readonly<Record<string, string>>

interface Submit {
  readonly onSubmit: (event: Event) => void
  readonly busy: boolean
  readonly error: string | undefined
}

export function useSubmit(run: (values: Values) => Promise<void>): Submit {
  const [state, setState] = useState<{ readonly busy: boolean; readonly error?: string }>({ busy: false })
  const onSubmit = (event: Event): void => {
    event.preventDefault()
    if (state.busy) return
    const values = Object.fromEntries(new FormData(event.currentTarget as HTMLFormElement)) as Values
    setState({ busy: true })
    run(values).then(
      () => setState({ busy: false }),
      (error: unknown) => setState({ busy: false, error: messageOf(error) }),
    )
  }
  return { onSubmit, busy: state.busy, error: state.error }
}

interface FieldProps {
  readonly label: string
  readonly name: string
  readonly hint?: string
  readonly initial?: string
  readonly type?: 'text' | 'password'
  readonly autocomplete?: string
  readonly required?: boolean
  readonly autofocus?: boolean
}

export function Field({ label, hint, initial = '', type, ...input }: FieldProps): VNode {
  const id = useId()
  const attributes = { id, autocomplete: 'off', spellcheck: false, defaultValue: initial, ...input }
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {type === 'password' ? (
        <input type="password" {...attributes} />
      ) : (
        <input autocapitalize="off" aria-describedby={hint === undefined ? undefined : `${id}-hint`} {...attributes} />
      )}
      {hint !== undefined && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  )
}

interface ChoiceProps {
  readonly label: string
  readonly name: string
  /** Pairs of value and text. */
  readonly options: readonly (readonly [string, string])[]
}

export function Choice({ label, name, options }: ChoiceProps): VNode {
  const id = useId()
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <select id={id} name={name}>
        {options.map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
    </div>
  )
}

interface EntryProps {
  readonly label: string
  readonly value: string
  readonly onValue: (value: string) => void
  readonly hint?: string
  readonly required?: boolean
  /** A whole number from this one on. */
  readonly min?: number
  /** Shows a text area of this height. */
  readonly rows?: number
  /** Shows a choice of pairs of value and text. */
  readonly options?: ChoiceProps['options']
}

/** A field whose value its owner keeps. A value that the user does not touch stays exactly as it is. */
export function Entry({ label, onValue, hint, min, rows, options, ...rest }: EntryProps): VNode {
  const id = useId()
  const onInput = ({ currentTarget }: { readonly currentTarget: { readonly value: string } }): void =>
    onValue(currentTarget.value)
  const shared = { id, onInput, 'aria-describedby': hint === undefined ? undefined : `${id}-hint`, ...rest }
  const typed = { ...shared, autocomplete: 'off', spellcheck: false }
  const control = (): VNode => {
    if (rows !== undefined) return <textarea rows={rows} autocapitalize="off" {...typed} />
    if (min !== undefined) return <input type="number" min={min} {...typed} />
    if (options === undefined) return <input autocapitalize="off" {...typed} />
    return (
      <select {...shared}>
        {options.map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
    )
  }
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {control()}
      {hint !== undefined && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  )
}

interface CheckProps {
  readonly label: string
  readonly checked: boolean
  readonly onValue: (checked: boolean) => void
  readonly required?: boolean
}

export function Check({ label, onValue, ...input }: CheckProps): VNode {
  return (
    <label class="check">
      <input type="checkbox" onChange={({ currentTarget }) => onValue(currentTarget.checked)} {...input} />
      {label}
    </label>
  )
}

/** A further step of a dialog. Without `run`, it only shows a result. */
export interface Step {
  readonly children?: ComponentChildren
  /** The text of the submit button. */
  readonly submit?: string
  readonly danger?: boolean
  /** Resolves to the next step, to `stay`, or to nothing, which closes the dialog. */
  readonly run?: (values: Values) => Promise<Step | 'stay' | void>
}

interface DialogProps {
  readonly title: string
  readonly first: Step
  readonly onClose: () => void
}

/** Open while it is rendered. */
export function Dialog({ title, first, onClose }: DialogProps): VNode {
  const dialog = useRef<HTMLDialogElement>(null)
  const [later, setLater] = useState<Step>()
  const { children, submit, danger, run } = later ?? first
  const { onSubmit, busy, error } = useSubmit(async (values) => {
    const next = await run?.(values)
    if (next === undefined) dialog.current?.close()
    else if (next !== 'stay') setLater(next)
  })
  useLayoutEffect(() => dialog.current?.showModal(), [])
  // A new step takes the focus from the submit button, so that a second Enter does not confirm it unread.
  useLayoutEffect(() => {
    if (later !== undefined) dialog.current?.querySelector('h2')?.focus()
  }, [later])
  // A long form scrolls, and Enter submits it from any field.
  useLayoutEffect(() => {
    if (error !== undefined) dialog.current?.querySelector('.buttons')?.scrollIntoView({ block: 'nearest' })
  }, [error])
  return (
    <dialog ref={dialog} aria-label={title} onClose={onClose} onCancel={(event) => busy && event.preventDefault()}>
      <form key={later} class="fields" method="post" onSubmit={onSubmit}>
        <h2 tabIndex={-1}>{title}</h2>
        {children}
        {error !== undefined && <ErrorNote error={error} />}
        <p class="buttons">
          <button type="button" disabled={busy} onClick={() => dialog.current?.close()}>
            {run === undefined ? 'Close' : 'Cancel'}
          </button>
          {run !== undefined && (
            <button type="submit" class={danger === true ? 'main danger' : 'main'} disabled={busy}>
              {submit}
            </button>
          )}
        </p>
      </form>
    </dialog>
  )
}

interface ActionProps extends Step {
  /** The text of the button, and by default of the submit button. */
  readonly label: string
  /** The dialog's heading, and the button's name for screen readers. Default: `label`. */
  readonly title?: string
  /** Called when the dialog closes. Even a failed request may have changed something. */
  readonly onClose?: () => void
}

export function Action({ label, title = label, onClose, ...step }: ActionProps): VNode {
  const [isOpen, setOpen] = useState(false)
  const close = (): void => {
    setOpen(false)
    onClose?.()
  }
  return (
    <>
      <button type="button" aria-label={title} onClick={() => setOpen(true)}>
        {label}
      </button>
      {isOpen && <Dialog title={title} first={{ submit: label, ...step }} onClose={close} />}
    </>
  )
}

/** A counter for `useQuery`, and a function that raises it. */
export function useReload(): readonly [number, () => void] {
  const [version, setVersion] = useState(0)
  return [version, () => setVersion((before) => before + 1)]
}
