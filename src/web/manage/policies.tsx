/** The policies of the Access view, with an editor for their JSON documents. */

import type { VNode } from 'preact'
import type { Warned } from '../../console/protocol.ts'
import type { PolicyEntry } from '../../sdk/api/access-types.ts'
import { change, postJson, useQuery, withQuery } from '../api.ts'
import { ErrorNote, Panel, Pending, showCount, Table } from '../labels.tsx'
import { useRights } from '../session.ts'
import { Action, Field, type Step, type Values } from './forms.tsx'

const example = JSON.stringify({
  Version: '2012-10-17',
  Statement: [{ Effect: 'Allow', Action: ['s3:GetObject'], Resource: ['arn:aws:s3:::my-bucket/*'] }],
})

export function Warnings({ lines }: { readonly lines: readonly string[] }): VNode {
  return (
    <>
      {lines.map((line) => (
        <ErrorNote key={line} error={line} />
      ))}
    </>
  )
}

async function save(values: Values): Promise<Step | void> {
  const { warnings = [] } = await postJson<Warned>('/api/policy/put', values)
  if (warnings.length === 0) return undefined
  return {
    children: (
      <>
        <p>The policy is saved.</p>
        <Warnings lines={warnings} />
      </>
    ),
  }
}

function Editor({ json, readOnly = false }: { readonly json: string; readonly readOnly?: boolean }): VNode {
  const text = JSON.stringify(JSON.parse(json), null, 2)
  return (
    <label class="field">
      Document
      <textarea name="document" rows={16} spellcheck={false} required readOnly={readOnly} defaultValue={text} />
    </label>
  )
}

function Stored({ policy, readOnly }: { readonly policy: string; readonly readOnly: boolean }): VNode {
  const { value, error } = useQuery<{ readonly document: string }>(withQuery('/api/policy', { policy }))
  return value === undefined ? (
    <Pending value={value} error={error} />
  ) : (
    <Editor json={value.document} readOnly={readOnly} />
  )
}

interface PoliciesProps {
  readonly policies: readonly PolicyEntry[]
  readonly reload: () => void
}

export function Policies({ policies, reload }: PoliciesProps): VNode {
  const canEdit = useRights().may('ManageAccess')
  const rows = policies.map(({ name: policy, builtIn }) => ({
    key: policy,
    cells: [
      policy,
      builtIn ? 'built in' : 'custom',
      builtIn || !canEdit ? (
        <Action key="view" label="View" title={`View policy ${policy}`}>
          <Stored policy={policy} readOnly />
        </Action>
      ) : (
        <div key="edit" class="actions">
          <Action
            label="Edit"
            title={`Edit policy ${policy}`}
            submit="Save"
            run={(values) => save({ ...values, policy })}
          >
            <Stored policy={policy} readOnly={false} />
          </Action>
          <Action
            label="Remove"
            title={`Remove policy ${policy}`}
            danger
            run={() => change('/api/policy/remove', { policy })}
            onClose={reload}
          >
            <p>Only a policy that is attached to no user or group can be removed.</p>
          </Action>
        </div>
      ),
    ],
  }))
  const add = async (values: Values): Promise<Step | void> => {
    if (policies.some(({ name }) => name === values['policy'])) throw new Error('a policy with this name exists')
    return save(values)
  }
  return (
    <Panel title="Policies" note={showCount(policies.length)} wide>
      <Table label="Policies" head={['Name', 'Kind', 'Actions!']} rows={rows} />
      {canEdit && (
        <div class="pages">
          <Action label="Add policy" submit="Save" run={add} onClose={reload}>
            <Field label="Name" name="policy" required />
            <Editor json={example} />
          </Action>
        </div>
      )}
    </Panel>
  )
}
