/** The lists of policies and grants, which users and groups have alike. */

import type { ComponentChildren, VNode } from 'preact'
import { showName } from '../../cli/format.ts'
import type { PolicyEntry, UserEntry } from '../../sdk/api/access-types.ts'
import { Panel } from '../labels.tsx'
import { Action, Choice, Field, type Values } from '../manage/forms.tsx'
import { useRights } from '../session.ts'

const levels = [
  ['read', 'read: list and download'],
  ['write', 'write: also upload and delete'],
  ['lock', 'lock: also lock objects and delete unlocked versions'],
  ['full', 'full: also end locks, and configure and delete the bucket'],
] as const

export function optionsOf(policies: readonly PolicyEntry[]): (readonly [string, string])[] {
  return policies.map(({ name }) => [name, name])
}

function placeOf({ bucket, prefix }: UserEntry['grants'][number]): string {
  return prefix === '' ? bucket : `${bucket}/${prefix}`
}

export function showGrants(grants: UserEntry['grants']): string {
  return grants.map((grant) => `${grant.level} on ${showName(placeOf(grant))}`).join(', ')
}

interface ListProps {
  readonly title: string
  readonly add: ComponentChildren
  readonly items: readonly { readonly key: string; readonly text: ComponentChildren; readonly remove: VNode }[]
}

/** A panel of items that an administrator can add and remove. */
export function EditableList({ title, add, items }: ListProps): VNode {
  const canEdit = useRights().may('ManageAccess')
  return (
    <Panel title={title} wide>
      {items.length === 0 && <p class="note">None.</p>}
      <ul class="items">
        {items.map(({ key, text, remove }) => (
          <li key={key}>
            <span>{text}</span>
            {canEdit && remove}
          </li>
        ))}
      </ul>
      {canEdit && <div class="pages">{add}</div>}
    </Panel>
  )
}

interface RightsProps {
  /** A user or a group. */
  readonly holder: Pick<UserEntry, 'name' | 'policies' | 'grants'>
  readonly policies: readonly PolicyEntry[]
  readonly save: (change: 'attach' | 'detach' | 'grants', values: Values) => Promise<void>
  readonly reload: () => void
}

function Attached({ holder: { name, policies: attached }, policies, save, reload }: RightsProps): VNode {
  const items = attached.map((policy) => ({
    key: policy,
    text: policy,
    remove: (
      <Action label="Detach" title={`Detach ${policy}`} danger run={() => save('detach', { policy })} onClose={reload}>
        <p>The policy no longer applies to {name}.</p>
      </Action>
    ),
  }))
  const others = optionsOf(policies.filter((policy) => !attached.includes(policy.name)))
  const add = (
    <Action label="Attach policy" submit="Attach" run={(values) => save('attach', values)} onClose={reload}>
      <Choice label="Policy" name="policy" options={[['', 'Choose a policy'], ...others]} />
    </Action>
  )
  return <EditableList title="Attached policies" add={add} items={items} />
}

function Grants({ holder: { name, grants }, save, reload }: RightsProps): VNode {
  const items = grants.map((grant) => {
    const place = placeOf(grant)
    const run = (): Promise<void> => save('grants', { place, level: 'none' })
    return {
      key: place,
      text: showGrants([grant]),
      remove: (
        <Action label="Remove" title={`Remove the grant on ${showName(place)}`} danger run={run} onClose={reload}>
          <p>The policies and other grants of {name} stay.</p>
        </Action>
      ),
    }
  })
  const add = (
    <Action label="Add grant" submit="Grant" run={(values) => save('grants', values)} onClose={reload}>
      <Field label="Bucket" name="place" hint="A bucket, or BUCKET/PREFIX for a part of it." required />
      <Choice label="Level" name="level" options={levels} />
    </Action>
  )
  return <EditableList title="Grants" add={add} items={items} />
}

export function RightsLists(props: RightsProps): VNode {
  return (
    <>
      <Grants {...props} />
      <Attached {...props} />
    </>
  )
}
