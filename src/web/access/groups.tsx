/** Groups in the Access view: their list, and the members, grants and policies of one. */

import type { VNode } from 'preact'
import { showName } from '../../cli/format.ts'
import type { AccessPage, GroupPage } from '../../console/protocol.ts'
import type { GroupEntry } from '../../sdk/access/identity-types.ts'
import { change, useQuery, withQuery } from '../api.ts'
import { Panel, Pending, showCount, Table } from '../labels.tsx'
import { Action, Choice, Field, useReload, type Values } from '../manage/forms.tsx'
import { linkTo } from '../route.ts'
import { useRights } from '../session.ts'
import { EditableList, optionsOf, RightsLists, showGrants } from './rights.tsx'

export function Groups({ policies }: Pick<AccessPage, 'policies'>): VNode {
  const canEdit = useRights().may('ManageAccess')
  const [version, reload] = useReload()
  const { value, error } = useQuery<readonly GroupEntry[]>('/api/groups', version)
  const rows = (value ?? []).map((group) => ({
    key: group.name,
    cells: [
      <a key="name" href={linkTo('group', group.name)}>
        {group.name}
      </a>,
      group.policies.join(', '),
      showGrants(group.grants),
      showCount(group.memberCount),
    ],
  }))
  return (
    <Panel title="Groups" note={showCount(rows.length)} wide>
      <Pending value={value} error={error} />
      {value?.length === 0 && <p>A group gives policies and grants to many users at once.</p>}
      {rows.length > 0 && <Table label="Groups" head={['Name', 'Policies', 'Grants', 'Members#']} rows={rows} />}
      {canEdit && (
        <div class="pages">
          <Action label="Add group" submit="Add" run={(values) => change('/api/group/add', values)} onClose={reload}>
            <Field label="Name" name="group" required />
            <Choice
              label="Policy"
              name="policy"
              options={[['', 'None: grant buckets afterwards'], ...optionsOf(policies)]}
            />
          </Action>
        </div>
      )}
    </Panel>
  )
}

interface MembersProps {
  readonly members: readonly string[]
  readonly users: AccessPage['users']
  readonly save: (what: 'addUsers' | 'removeUsers', values: Values) => Promise<void>
  readonly reload: () => void
}

function Members({ members, users, save, reload }: MembersProps): VNode {
  const items = members.map((user) => ({
    key: user,
    text: <a href={linkTo('access', user)}>{user}</a>,
    remove: (
      <Action
        label="Remove"
        title={`Remove member ${user}`}
        danger
        run={() => save('removeUsers', { user })}
        onClose={reload}
      >
        <p>The user loses the rights of the group, and keeps all others.</p>
      </Action>
    ),
  }))
  const known = new Set(members)
  const others = users.filter(({ name }) => !known.has(name)).map(({ name }) => [name, name] as const)
  const add = (
    <Action label="Add member" submit="Add" run={(values) => save('addUsers', values)} onClose={reload}>
      <Choice label="User" name="user" options={[['', 'Choose a user'], ...others]} />
    </Action>
  )
  return <EditableList title="Members" add={add} items={items} />
}

export function Group({ name: group }: { readonly name: string }): VNode {
  const canEdit = useRights().may('ManageAccess')
  const [version, reload] = useReload()
  const { value, error } = useQuery<GroupPage>(withQuery('/api/group', { group }), version)
  const { users = [], policies = [] } = useQuery<AccessPage>('/api/access').value ?? {}
  const save = (what: string, values: Values): Promise<void> =>
    change('/api/group/change', { ...values, group, change: what })
  const remove = async (): Promise<void> => {
    await change('/api/group/remove', { group })
    location.hash = linkTo('access')
  }
  return (
    <>
      <h1 tabIndex={-1}>Group {showName(group)}</h1>
      <Pending value={value} error={error} />
      {value !== undefined && canEdit && (
        <div class="toolbar">
          <Action label="Remove group" title={`Remove group ${group}`} submit="Remove" danger run={remove}>
            <p>Its grants are removed with it. Only a group without members can be removed.</p>
          </Action>
        </div>
      )}
      {value !== undefined && (
        <div class="panels">
          <Members members={value.members} users={users} save={save} reload={reload} />
          <RightsLists holder={value} policies={policies} save={save} reload={reload} />
        </div>
      )}
    </>
  )
}
