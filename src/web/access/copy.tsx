/** A button that copies a text to the clipboard. */

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'

const shownMs = 2000

/** The field stands beside the button, because nothing outside an open dialog can be selected. */
function copyBySelection(text: string, button: HTMLElement): boolean {
  const field = Object.assign(document.createElement('textarea'), { value: text, readOnly: true })
  Object.assign(field.style, { position: 'fixed', opacity: '0' })
  button.after(field)
  field.select()
  const isCopied = document.execCommand('copy')
  field.remove()
  button.focus()
  return isCopied
}

async function copy(text: string, button: HTMLElement): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text)
    return true
  } catch {
    // A page on plain HTTP has no `navigator.clipboard`.
    return copyBySelection(text, button)
  }
}

export function CopyButton({ text, what }: { readonly text: string; readonly what: string }): VNode {
  const [result, setResult] = useState<'Copied' | 'Not copied'>()
  useEffect(() => {
    const timer = result === 'Copied' ? setTimeout(() => setResult(undefined), shownMs) : undefined
    return () => clearTimeout(timer)
  }, [result])
  const onClick = async ({ currentTarget }: { readonly currentTarget: HTMLElement }): Promise<void> =>
    setResult((await copy(text, currentTarget)) ? 'Copied' : 'Not copied')
  return (
    // oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
    <button type="button" aria-label={`${result ?? 'Copy'} ${what}`} onClick={(event) => void onClick(event)}>
      {result ?? 'Copy'}
    </button>
  )
}

/** A term of a description list, with a value to copy. */
export function Copyable({ name, what, text }: Readonly<Record<'name' | 'what' | 'text', string>>): VNode {
  return (
    <>
      <dt>{name}</dt>
      <dd class="copyable">
        <code>{text}</code> <CopyButton text={text} what={what} />
      </dd>
    </>
  )
}
