/** The tags of an object, and the dialog that edits them. */

import type { VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { showName } from '../../cli/format.ts'
import type { TagsPage } from '../../console/objects/protocol.ts'
import { change, useQuery, withQuery } from '../api.ts'
import { Panel, Pending } from '../labels.tsx'
import { Dialog, Entry, useReload } from '../manage/forms.tsx'

const tagsMax = 10

interface TagsProps {
  readonly bucket: string
  readonly name: string
}

function TagsDialog({ bucket, name, page, onClose }: TagsProps & { page: TagsPage; onClose: () => void }): VNode {
  const blank = { name: '', value: '' }
  const stored = Object.entries(page.tags).map(([tag, value]) => ({ name: tag, value }))
  const [tags, setTags] = useState(stored.length > 0 ? stored : [blank])
  const rows = useRef<HTMLDivElement>(null)
  // The button that changed the number of rows may be gone.
  useLayoutEffect(
    () => rows.current?.querySelector<HTMLElement>('.tag:last-of-type input, :scope > p button')?.focus(),
    [tags.length],
  )
  const run = (): Promise<void> => {
    const filled = tags.filter((tag) => tag.name + tag.value !== '')
    return change('/api/object/tags', { bucket, key: name, version: String(page.version), tags: filled })
  }
  const children = (
    <div ref={rows} class="fields">
      {tags.map((tag, at) => (
        <div key={at} class="tag">
          <Entry
            label={`Name ${at + 1}`}
            value={tag.name}
            required={tag.value !== ''}
            onValue={(text) => setTags(tags.with(at, { ...tag, name: text }))}
          />
          <Entry
            label={`Value ${at + 1}`}
            value={tag.value}
            onValue={(value) => setTags(tags.with(at, { ...tag, value }))}
          />
          <button type="button" aria-label={`Remove tag ${at + 1}`} onClick={() => setTags(tags.toSpliced(at, 1))}>
            Remove
          </button>
        </div>
      ))}
      <p>
        <button type="button" disabled={tags.length >= tagsMax} onClick={() => setTags([...tags, blank])}>
          Add a tag
        </button>
      </p>
    </div>
  )
  return <Dialog title={`Tags of ${showName(name)}`} first={{ children, submit: 'Save', run }} onClose={onClose} />
}

export function TagsPanel({ mayEdit, ...object }: TagsProps & { readonly mayEdit: boolean }): VNode {
  const [version, reload] = useReload()
  const { value, error } = useQuery<TagsPage>(
    withQuery('/api/object/tags', { bucket: object.bucket, key: object.name }),
    version,
  )
  /** The tags as they were when the dialog opened. */
  const [edited, setEdited] = useState<TagsPage>()
  const tags = Object.entries(value?.tags ?? {})
  const edit = mayEdit && value !== undefined && (
    <button type="button" onClick={() => setEdited(value)}>
      Edit tags
    </button>
  )
  const onClose = (): void => {
    setEdited(undefined)
    reload()
  }
  return (
    <Panel title="Tags" note={edit} wide>
      <Pending value={value} error={error} />
      {value !== undefined && tags.length === 0 && <p class="note">None.</p>}
      <dl class="facts">
        {tags.map(([tag, text]) => (
          <div key={tag}>
            <dt>{showName(tag)}</dt>
            <dd>{showName(text)}</dd>
          </div>
        ))}
      </dl>
      {edited !== undefined && <TagsDialog {...object} page={edited} onClose={onClose} />}
    </Panel>
  )
}
