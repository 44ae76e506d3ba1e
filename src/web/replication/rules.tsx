/** The Replication view: the rules that copy buckets to another cluster or to an S3 store. */

import type { VNode } from 'preact'
import type { LiveState } from '../../console/protocol.ts'
import type { JobLag } from '../../sdk/api/replication/job-types.ts'
import { Panel, Pending, showCount } from '../labels.tsx'
import { Action, Choice, Field, type Values } from '../manage/forms.tsx'
import { Check, MoreOptions, RemoteCa, RemoteKey } from '../operations/fields.tsx'
import { operate, Tasks } from '../operations/tasks.tsx'
import { useRights } from '../session.ts'
import { LagTable, PairedBuckets, Parked } from './lags.tsx'

const addressing = [
  ['', 'Automatic'],
  ['path', 'Bucket in the path'],
  ['virtual', 'Bucket in the host name'],
] as const

function CommonOptions(): VNode {
  return (
    <>
      <Field label="Prefix" name="prefix" hint="Copies only the keys with this prefix." />
      <Field label="Rate limit" name="rate" hint="Bytes a second, for example 20MiB. Empty: no limit." />
      <Check name="replace" flag="--replace" label="Give the bucket’s existing rule this key, CA and rate" />
    </>
  )
}

function AddRules(): VNode {
  const add = (kind: string) => (values: Values) => operate('/api/rule/add', { ...values, kind })
  return (
    <div class="toolbar together">
      <Action label="Copy to an S3 store" submit="Add rule" run={add('s3')}>
        <p>The current objects of a bucket, and all later changes, are copied off site.</p>
        <Field label="Bucket" name="bucket" required />
        <Field label="Destination" name="url" hint="https://HOST/BUCKET, or https://HOST/BUCKET/PREFIX" required />
        <RemoteKey required />
        <Check name="deletes" flag="--deletes" label="Also copy deletes" />
        <MoreOptions>
          <Field label="Region" name="region" hint="Empty: the one that the store names." />
          <RemoteCa hint="Empty: the system’s CAs." />
          <Choice label="Addressing" name="addressing" options={addressing} />
          <Check name="tags" label="Copy tags" initial />
          <Check name="allowExisting" flag="--allow-existing" label="Accept a destination that is not empty" />
          <Check name="allowUnencrypted" flag="--allow-unencrypted" label="Accept a store that cannot encrypt" />
          <CommonOptions />
        </MoreOptions>
      </Action>
      <Action label="Copy to a cluster" submit="Add rule" run={add('cluster')}>
        <p>The bucket is copied to a second Holdfast cluster. The bucket there must exist, and becomes read-only.</p>
        <Field label="Bucket" name="bucket" required />
        <Field label="Other cluster" name="address" hint="HOST or HOST:PORT of its servers, with commas." required />
        <Field label="Bucket there" name="remoteBucket" required />
        <RemoteKey required={false} />
        <RemoteCa hint="Empty for a cluster without TLS." />
        <MoreOptions>
          <Check name="deletes" label="Copy deletes" initial />
          <Check name="twoWay" flag="--two-way" label="Keep both buckets writable; needs versioning" />
          <CommonOptions />
        </MoreOptions>
      </Action>
    </div>
  )
}

function ruleActions({ bucket, state, parked }: JobLag): VNode {
  const run = (action: string) => (values: Values) => operate(`/api/rule/${action}`, { ...values, bucket })
  const isStopped = state === 'paused' || state === 'held'
  return (
    <div class="actions">
      {parked > 0 && (
        <Action label="Not copied" title={`Changes of ${bucket} that were not copied`}>
          <Parked kind="replication" bucket={bucket} />
        </Action>
      )}
      <Action
        label={isStopped ? 'Resume' : 'Pause'}
        title={`${isStopped ? 'Resume' : 'Pause'} the rule of ${bucket}`}
        run={run(isStopped ? 'resume' : 'pause')}
      >
        <p>{isStopped ? 'Copying continues where it stopped.' : 'Changes wait until you resume, so the lag grows.'}</p>
        {isStopped && <Check name="force" flag="--force" label="Also continue a rule that is held" />}
      </Action>
      <Action label="Verify" title={`Verify the copy of ${bucket}`} run={run('verify')}>
        <p>Both buckets are compared by checksum.</p>
        <Check
          name="repair"
          flag="--repair"
          label="First copy what is missing or different, replacing the copy’s version"
        />
      </Action>
      <Action label="Remove" title={`Remove the rule of ${bucket}`} danger run={run('remove')}>
        <p>Later changes are no longer copied. The objects of both buckets stay.</p>
        <Check name="force" flag="--force" label="Remove it even if the other cluster is unreachable" />
      </Action>
    </div>
  )
}

export function Replication({ state }: { readonly state: LiveState | undefined }): VNode {
  const { may, canChange } = useRights()
  const canManage = canChange && may('ManageJobs')
  const status = state?.status ?? undefined
  const rules = status?.replication.filter(({ kind }) => kind === 'replication') ?? []
  return (
    <>
      <h1 tabIndex={-1}>Replication</h1>
      {canManage && <AddRules />}
      <Pending value={status} error={state?.reason || undefined} />
      {status !== undefined && (
        <div class="panels">
          {canManage && <Tasks view="replication" />}
          <Panel title="Rules" note={showCount(rules.length)} wide>
            {rules.length === 0 && <p>No bucket of this cluster has a rule.</p>}
            <LagTable label="Rules" lags={rules} actions={canManage ? ruleActions : undefined} />
          </Panel>
          {status.pairedBuckets.length > 0 && (
            <Panel title="Buckets whose rule is in another cluster" wide>
              <PairedBuckets buckets={status.pairedBuckets} />
            </Panel>
          )}
        </div>
      )}
    </>
  )
}
