/** The form that adds an archive, and the step that must come before it. */

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { CopyButton } from '../access/copy.tsx'
import { StatusIcon } from '../labels.tsx'
import { Dialog, Entry, Field, type Values } from '../manage/forms.tsx'
import { Check, MoreOptions, RemoteCa, RemoteKey } from '../operations/fields.tsx'
import { operate } from '../operations/tasks.tsx'

const exportCommand = 'sudo holdfast master-key export'

const kinds = [
  ['directory', 'A directory: a NAS or a USB disk'],
  ['s3', 'An S3 store'],
] as const

/** The key is a file of the server, so the console cannot hand it out. */
export function MasterKeyStep({ status }: { readonly status: ClusterStatus }): VNode | null {
  if (!status.notices.some(({ code }) => code === 'MASTER_KEY_NOT_EXPORTED')) return null
  return (
    <div class="trouble">
      <p>
        <StatusIcon tone="warn" /> <b>First save the master key.</b> Only this key opens an archive. Run this on the
        first server, and put the line that it prints into your password manager. In a container, leave out sudo.
      </p>
      <p class="copyable">
        <code>{exportCommand}</code> <CopyButton text={exportCommand} what="the command" />
      </p>
    </div>
  )
}

function Place({ kind }: { readonly kind: string }): VNode {
  if (kind === 'directory') {
    const hint = 'An empty directory that is mounted on a server, for example /mnt/nas/holdfast.'
    return <Field label="Directory" name="to" hint={hint} required />
  }
  return (
    <>
      <Field label="Address" name="to" hint="https://HOST/BUCKET, or https://HOST/BUCKET/PREFIX" required />
      <RemoteKey required />
    </>
  )
}

function PlaceOptions({ kind }: { readonly kind: string }): VNode {
  if (kind === 'directory') {
    return (
      <>
        <Field label="May be unplugged for" name="away" hint="For a disk that you carry away, for example 14d." />
        <Check
          name="sharedFilesystem"
          flag="--shared-filesystem"
          label="Accept the filesystem of the system or of the data, although one failure can then destroy both"
        />
      </>
    )
  }
  return (
    <>
      <Field
        label="Lock each point for"
        name="lock"
        hint="No key can delete it for this long, for example 30d. The store’s bucket needs object lock."
      />
      <Field label="Region" name="region" hint="Empty: the one that the store names." />
      <RemoteCa hint="Empty: the system’s CAs." />
    </>
  )
}

interface AddProps {
  readonly status: ClusterStatus
  readonly onClose: () => void
}

export function AddArchive({ status, onClose }: AddProps): VNode {
  const [kind, setKind] = useState('directory')
  const run = (values: Values): Promise<void> => operate('/api/archives/add', { ...values, kind })
  const isMainTaken = status.archives?.some(({ name }) => name === 'main') === true
  const children = (
    <>
      <MasterKeyStep status={status} />
      <Entry label="Where" value={kind} onValue={setKind} options={kinds} />
      <Place key={kind} kind={kind} />
      <Field label="Name" name="name" initial={isMainTaken ? '' : 'main'} required />
      <MoreOptions>
        <Field label="Time between points" name="every" hint="Empty: 1h, or more in a very large cluster." />
        <Field
          label="Points to keep"
          name="keep"
          hint="Empty: 2d,daily:30d, which is all for 2 days and one a day for 30."
        />
        <Field label="Buckets to leave out" name="exclude" hint="Their names, with commas and no spaces." />
        <Field label="Rate limit" name="rate" hint="Bytes a second, for example 20MiB. Empty: no limit." />
        <PlaceOptions key={kind} kind={kind} />
      </MoreOptions>
    </>
  )
  return <Dialog title="Add an archive" first={{ submit: 'Test and add', run, children }} onClose={onClose} />
}
