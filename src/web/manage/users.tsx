/** The Access view: users with their keys, attached policies and grants. */

import type { VNode } from 'preact'
import { useContext } from 'preact/hooks'
import { showName } from '../../cli/format.ts'
import type { AccessPage } from '../../console/protocol.ts'
import type { PolicyEntry, UserEntry } from '../../sdk/api/access-types.ts'
import { Groups } from '../access/groups.tsx'
import { createKey } from '../access/new-key.tsx'
import { EditableList, optionsOf, RightsLists, showGrants } from '../access/rights.tsx'
import { change, useQuery } from '../api.ts'
import { Panel, Pending, showCount, Table } from '../labels.tsx'
import { linkTo } from '../route.ts'
import { SessionContext, useRights } from '../session.ts'
import { Action, Choice, Field, useReload } from './forms.tsx'
import { KeySummary, RevokeKey } from './keys.tsx'
import { Policies } from './policies.tsx'

const paths = { attach: '/api/policy/attach', detach: '/api/policy/detach', grants: '/api/grant' } as const

function Expiry(): VNode {
  const longest =
    useContext(SessionContext).displayName === undefined ? 'never' : '90 days, the most after single sign-on'
  return <Field label="Key expires after" name="expires" hint={`For example 12h or 90d. Empty: ${longest}.`} />
}

interface UserProps {
  readonly user: UserEntry
  readonly policies: readonly PolicyEntry[]
  readonly reload: () => void
}

function Keys({ user: { name: user, keys }, reload }: UserProps): VNode {
  const items = keys.map((entry) => ({
    key: entry.accessKeyId,
    text: <KeySummary entry={entry} />,
    remove: <RevokeKey path="/api/key/revoke" accessKeyId={entry.accessKeyId} reload={reload} />,
  }))
  const add = (
    <Action
      label="Add key"
      submit="Add"
      run={(values) => createKey('/api/key/add', { ...values, user })}
      onClose={reload}
    >
      <Expiry />
    </Action>
  )
  return <EditableList title="Access keys" add={add} items={items} />
}

function User(props: UserProps): VNode {
  const { name: user } = props.user
  const canEdit = useRights().may('ManageAccess')
  const remove = async (): Promise<void> => {
    await change('/api/user/remove', { user })
    location.hash = linkTo('access')
    props.reload()
  }
  return (
    <>
      {canEdit && (
        <div class="toolbar">
          <Action label="Remove user" title={`Remove user ${user}`} submit="Remove" danger run={remove}>
            <p>The user’s keys stop working. The user’s objects stay.</p>
          </Action>
        </div>
      )}
      <div class="panels">
        <Keys {...props} />
        <RightsLists
          holder={props.user}
          policies={props.policies}
          save={(what, values) => change(paths[what], { ...values, user })}
          reload={props.reload}
        />
      </div>
    </>
  )
}

function Users({
  page: { users, policies },
  reload,
}: {
  readonly page: AccessPage
  readonly reload: () => void
}): VNode {
  const canEdit = useRights().may('ManageAccess')
  const rows = users.map((user) => ({
    key: user.name,
    cells: [
      <span key="name">
        <a href={linkTo('access', user.name)}>{user.name}</a>
        {user.identity !== undefined && ` ${showName(user.identity.displayName)}`}
        {user.disabled === true && ' (disabled)'}
      </span>,
      user.groups?.join(', ') ?? '',
      user.policies.join(', '),
      showGrants(user.grants),
      showCount(user.keys.length),
    ],
  }))
  return (
    <Panel title="Users" note={showCount(users.length)} wide>
      {rows.length === 0 ? (
        <p>There are no users yet.</p>
      ) : (
        <Table label="Users" head={['Name', 'Groups', 'Policies', 'Grants', 'Keys#']} rows={rows} />
      )}
      {canEdit && (
        <div class="pages">
          <Action label="Add user" submit="Add" run={(values) => createKey('/api/user/add', values)} onClose={reload}>
            <Field label="Name" name="user" required />
            <Choice
              label="Policy"
              name="policy"
              options={[['', 'None: grant buckets afterwards'], ...optionsOf(policies)]}
            />
            <Expiry />
          </Action>
        </div>
      )}
    </Panel>
  )
}

/** `name` selects one user. */
export function Access({ name }: { readonly name: string | undefined }): VNode {
  const [version, reload] = useReload()
  const { value, error } = useQuery<AccessPage>('/api/access', version)
  const user = value?.users.find((one) => one.name === name)
  return (
    <>
      <h1 tabIndex={-1}>{name === undefined ? 'Access' : `User ${showName(name)}`}</h1>
      <Pending value={value} error={error} />
      {value !== undefined && name === undefined && (
        <div class="panels">
          <Users page={value} reload={reload} />
          <Groups policies={value.policies} />
          <Policies policies={value.policies} reload={reload} />
        </div>
      )}
      {value !== undefined && name !== undefined && user === undefined && <p>There is no such user.</p>}
      {value !== undefined && user !== undefined && (
        <User key={name} user={user} policies={value.policies} reload={reload} />
      )}
    </>
  )
}
