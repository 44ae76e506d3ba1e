/** The versions of an object, and the dialog for a presigned link. */

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { showBytes, showName, showTime } from '../../cli/format.ts'
import type { Sharing } from '../../console/objects/protocol.ts'
import type { SharedLink, VersionsPage } from '../../console/protocol.ts'
import { change, postJson, useQuery, withQuery } from '../api.ts'
import { Panel, Table } from '../labels.tsx'
import { type Question, useMay } from '../objects/rights.ts'
import { Action, Choice, Field, type Step, type Values } from './forms.tsx'

interface ObjectProps {
  readonly bucket: string
  readonly name: string
}

const lifetimes = [
  ['3600', '1 hour'],
  ['86400', '1 day'],
  ['604800', '7 days'],
] as const

/** Nothing if the console knows no gateway. */
export function Share({ bucket, name }: ObjectProps): VNode | null {
  const { value: sharing } = useQuery<Sharing>('/api/sharing')
  if (sharing?.isAvailable !== true) return null
  const run = async (values: Values): Promise<Step> => {
    const { url, expiresMs } = await postJson<SharedLink>('/api/object/share', { bucket, key: name, ...values })
    return {
      children: <Field label="Link" name="url" initial={url} hint={`It works until ${showTime(expiresMs)} UTC.`} />,
    }
  }
  return (
    <Action label="Share" title={`Share ${showName(name)}`} submit="Make link" run={run}>
      <p>Anyone who has the link can download the object until the link expires.</p>
      <Choice label="Expires in" name="seconds" options={lifetimes} />
      {sharing.needsKey && (
        <>
          <Field
            label="Access key"
            name="accessKeyId"
            hint="The link is signed with a key that may read the object."
            required
          />
          <Field label="Secret key" name="secretAccessKey" type="password" required />
        </>
      )}
    </Action>
  )
}

/** Nothing if the object has no version with an id. */
export function Versions({
  bucket,
  name,
  onRestored,
}: ObjectProps & { readonly onRestored: () => void }): VNode | null {
  /** The version after which each visited page starts. */
  const [starts, setStarts] = useState<readonly string[]>([''])
  const { value } = useQuery<VersionsPage>(
    withQuery('/api/versions', { bucket, key: name, after: starts.at(-1) ?? '' }),
  )
  const toRead = (versionId: string): Question => ({ action: 'GetObjectVersion', bucket, key: name, versionId })
  const toWrite = { action: 'PutObject', bucket, key: name }
  const { may } = useMay([toWrite, ...(value?.versions ?? []).map(({ versionId }) => toRead(versionId))])
  if (value === undefined) return null
  if (starts.length === 1 && value.versions.every((one) => one.versionId === 'null' && !one.isDeleteMarker)) return null
  const rows = value.versions.map(({ versionId, isLatest, isDeleteMarker, size, modifiedMs }) => {
    const version = { bucket, key: name, versionId }
    const restore = (): Promise<void> => change('/api/object/restore', version).then(onRestored)
    const actions = !isDeleteMarker && may(toRead(versionId)) && (
      <div class="actions">
        <a
          class="button"
          href={withQuery('/api/download', version)}
          download
          aria-label={`Download version ${versionId}`}
        >
          Download
        </a>
        {!isLatest && may(toWrite) && (
          <Action label="Restore" title={`Restore version ${versionId}`} run={restore}>
            <p>A copy of this version becomes the current version.</p>
          </Action>
        )}
      </div>
    )
    const facts = [
      `${showTime(modifiedMs)}${isLatest ? ' (latest)' : ''}`,
      isDeleteMarker ? 'deleted' : showBytes(size),
      versionId,
    ]
    return { key: versionId, cells: [...facts, actions] }
  })
  const last = value.versions.at(-1)?.versionId ?? ''
  return (
    <div class="below">
      <Panel title="Versions" wide>
        <Table label="Versions" head={['Time (UTC)', 'Size#', 'Version id', 'Actions!']} rows={rows} />
        {(value.more || starts.length > 1) && (
          <p class="pages">
            <button type="button" disabled={starts.length === 1} onClick={() => setStarts(starts.slice(0, -1))}>
              Newer
            </button>
            <button type="button" disabled={!value.more} onClick={() => setStarts([...starts, last])}>
              Older
            </button>
          </p>
        )}
      </Panel>
    </div>
  )
}
