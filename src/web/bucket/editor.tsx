/**
 * The dialog that changes one setting of a bucket. The first submit asks the cluster what the change would do, and only
 * the second saves. Any edit in between discards that review.
 */

import type { ComponentChildren, VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { showName } from '../../cli/format.ts'
import type { EditedSetting, SettingReview } from '../../console/objects/protocol.ts'
import type { BucketDetails } from '../../sdk/api/bucket-types.ts'
import { change, postJson } from '../api.ts'
import { Check, Dialog, Entry } from '../manage/forms.tsx'
import { Expiry } from './expiry.tsx'

export interface SettingProps {
  readonly details: BucketDetails
  readonly mayEdit: boolean
  readonly reload: () => void
}

interface EditorProps<Draft> {
  readonly of: SettingProps
  readonly setting: EditedSetting
  /** The text of the button. */
  readonly label: string
  /** The dialog's heading, and the button's name for screen readers. */
  readonly title: string
  readonly initial: Draft
  readonly fields: (draft: Draft, setDraft: (draft: Draft) => void) => ComponentChildren
  /** The whole setting with the draft in it. Empty removes the setting. */
  readonly documentOf: (draft: Draft) => string
}

function Review({ review, details }: { readonly review: SettingReview; readonly details: BucketDetails }): VNode {
  const { warnings, dangers, expiry } = review
  const [isConfirmed, setConfirmed] = useState(false)
  const region = useRef<HTMLDivElement>(null)
  // It takes the focus, so that a second Enter does not save unread.
  useLayoutEffect(() => {
    region.current?.focus()
    region.current?.closest('form')?.lastElementChild?.scrollIntoView({ block: 'nearest' })
  }, [])
  return (
    <div ref={region} class="review" role="group" aria-label="Review" tabIndex={-1}>
      {expiry === undefined ? (
        <p>The change is valid, and not saved yet.</p>
      ) : (
        <Expiry expiry={expiry} details={details} />
      )}
      {[...warnings, ...dangers].map((text) => (
        <p key={text} class="trouble">
          {showName(text)}
        </p>
      ))}
      {dangers.length > 0 && <Check label="I understand" required checked={isConfirmed} onValue={setConfirmed} />}
    </div>
  )
}

function EditorDialog<Draft>(props: EditorProps<Draft> & { readonly onClose: () => void }): VNode {
  // The edit is based on the setting as it was when the dialog opened.
  const [{ of, setting, title, initial, fields, documentOf }] = useState(props)
  const [draft, setDraft] = useState(initial)
  const [reviewed, setReviewed] = useState<{ readonly draft: Draft; readonly review: SettingReview }>()
  const review = reviewed?.draft === draft ? reviewed?.review : undefined
  const run = async (): Promise<'stay' | void> => {
    const { name: bucket, config } = of.details
    const edit = { bucket, setting, before: JSON.stringify(config[setting] ?? null), document: documentOf(draft) }
    if (review !== undefined) return change('/api/bucket/setting', edit)
    setReviewed({ draft, review: await postJson<SettingReview>('/api/bucket/review', edit) })
    return 'stay'
  }
  const children = (
    <>
      {fields(draft, setDraft)}
      {review !== undefined && <Review review={review} details={of.details} />}
    </>
  )
  const danger = review !== undefined && review.dangers.length > 0
  return (
    <Dialog
      title={title}
      first={{ children, run, danger, submit: review ? 'Save' : 'Review' }}
      onClose={props.onClose}
    />
  )
}

/** Nothing if the user may not change the setting. */
export function Editor<Draft>(props: EditorProps<Draft>): VNode | null {
  const [isOpen, setOpen] = useState(false)
  const onClose = (): void => {
    setOpen(false)
    props.of.reload()
  }
  if (!props.of.mayEdit) return null
  return (
    <>
      <button type="button" aria-label={props.title} onClick={() => setOpen(true)}>
        {props.label}
      </button>
      {isOpen && <EditorDialog {...props} onClose={onClose} />}
    </>
  )
}

interface JsonEditorProps extends Pick<EditorProps<string>, 'of' | 'setting' | 'title' | 'initial'> {
  readonly hint: string
}

export function JsonEditor({ hint, ...props }: JsonEditorProps): VNode {
  return (
    <Editor
      {...props}
      label="Edit as JSON"
      fields={(text, setText) => <Entry label="JSON" rows={14} hint={hint} value={text} onValue={setText} />}
      documentOf={(text) => text}
    />
  )
}
