/** The policy of a bucket. The form adds statements for the common cases, and leaves the others as they are. */

import type { VNode } from 'preact'
import { Panel } from '../labels.tsx'
import { Entry } from '../manage/forms.tsx'
import { Editor, JsonEditor, type SettingProps } from './editor.tsx'

interface Grant {
  readonly who: string
  readonly user: string
  readonly level: string
  readonly prefix: string
}

const blank: Grant = { who: 'user', user: '', level: 'read', prefix: '' }
const audiences = [
  ['user', 'One user'],
  ['everyone', 'Everyone, without a key'],
] as const
const levels = [
  ['get', 'Download by name'],
  ['read', 'List and download'],
  ['write', 'List, download, upload and delete'],
] as const
const writes = ['s3:PutObject', 's3:AbortMultipartUpload', 's3:ListMultipartUploadParts', 's3:DeleteObject']

function withGrant(bucket: string, policy: string | undefined, { who, user, level, prefix }: Grant): string {
  // In a policy these are wildcards and variables, which would reach further than the form says.
  if (/[*?$]/.test(prefix + (who === 'user' ? user : '')))
    throw new Error('For “*”, “?” and “$”, edit the policy as JSON.')
  const allow = { Effect: 'Allow', Principal: who === 'user' ? { AWS: user.trim() } : '*' }
  const Resource = `arn:aws:s3:::${bucket}`
  const limit = prefix === '' ? {} : { Condition: { StringLike: { 's3:prefix': `${prefix}*` } } }
  const added = [
    { ...allow, Action: ['s3:GetObject', ...(level === 'write' ? writes : [])], Resource: `${Resource}/${prefix}*` },
    ...(level === 'get' ? [] : [{ ...allow, Action: 's3:ListBucket', Resource, ...limit }]),
  ]
  const before = JSON.parse(policy ?? '{"Version":"2012-10-17"}') as { readonly Statement?: unknown }
  return JSON.stringify({ ...before, Statement: [...[before.Statement ?? []].flat(), ...added] }, null, 2)
}

function fieldsOf(grant: Grant, setGrant: (grant: Grant) => void): VNode {
  const bound = (name: keyof Grant): { value: string; onValue: (value: string) => void } => ({
    value: grant[name],
    onValue: (value) => setGrant({ ...grant, [name]: value }),
  })
  return (
    <>
      <Entry label="Who" options={audiences} {...bound('who')} />
      {grant.who === 'user' && <Entry label="User" required {...bound('user')} />}
      <Entry label="Access" options={levels} {...bound('level')} />
      <Entry
        label="Prefix"
        hint="Such as public/. Without the slash, it also covers public-2/. Empty: the whole bucket."
        {...bound('prefix')}
      />
    </>
  )
}

export function Policy(of: SettingProps): VNode {
  const { name, config } = of.details
  const { policy } = config
  return (
    <Panel title="Policy" wide>
      {policy === undefined ? (
        <p class="note">No policy. A policy gives further users, or everyone, access to this bucket.</p>
      ) : (
        <pre class="document" tabIndex={0}>
          {policy}
        </pre>
      )}
      {of.mayEdit && (
        <div class="pages">
          <Editor
            of={of}
            setting="policy"
            label="Give access"
            title="Give access"
            initial={blank}
            fields={fieldsOf}
            documentOf={(grant) => withGrant(name, policy, grant)}
          />
          <JsonEditor
            of={of}
            setting="policy"
            title="Edit the policy as JSON"
            initial={policy ?? ''}
            hint="An empty text removes the policy."
          />
        </div>
      )}
    </Panel>
  )
}
