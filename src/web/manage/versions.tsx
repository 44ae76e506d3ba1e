/** The versions of an object, the dialog for a presigned link, and the settings of a bucket. */

import type { VNode } from 'preact'
import { useContext, useState } from 'preact/hooks'
import { describeSettings } from '../../cli/bucket-settings.ts'
import { showBytes, showName, showTime } from '../../cli/format.ts'
import type { SharedLink, VersionsPage } from '../../console/protocol.ts'
import type { BucketDetails } from '../../sdk/api/bucket-types.ts'
import { change, postJson, useQuery, withQuery } from '../api.ts'
import { Panel, Table } from '../labels.tsx'
import { SessionContext } from '../session.ts'
import { Action, Choice, Field, type Step, useReload, type Values } from './forms.tsx'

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
  if (useContext(SessionContext).canShare !== true) return null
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
    </Action>
  )
}

/** Nothing if the object has no version with an id, or the user may not list versions. */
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
  if (value === undefined) return null
  if (starts.length === 1 && value.versions.every((one) => one.versionId === 'null' && !one.isDeleteMarker)) return null
  const rows = value.versions.map(({ versionId, isLatest, isDeleteMarker, size, modifiedMs }) => {
    const version = { bucket, key: name, versionId }
    const restore = (): Promise<void> => change('/api/object/restore', version).then(onRestored)
    const actions = !isDeleteMarker && (
      <div class="actions">
        <a
          class="button"
          href={withQuery('/api/download', version)}
          download
          aria-label={`Download version ${versionId}`}
        >
          Download
        </a>
        {!isLatest && (
          <Action label="Restore" title={`Restore version ${versionId}`} run={restore}>
            <p>A copy of this version becomes the current version.</p>
          </Action>
        )}
      </div>
    )
    const facts = [
      `${versionId}${isLatest ? ' (latest)' : ''}`,
      isDeleteMarker ? 'deleted' : showBytes(size),
      showTime(modifiedMs),
    ]
    return { key: versionId, cells: [...facts, actions] }
  })
  const last = value.versions.at(-1)?.versionId ?? ''
  return (
    <div class="below">
      <Panel title="Versions" wide>
        <Table label="Versions" head={['Version id', 'Size#', 'Modified (UTC)', 'Actions!']} rows={rows} />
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

/** Nothing if the cluster has no bucket settings yet, or the user may read none. */
export function BucketSettings({ bucket }: { readonly bucket: string }): VNode | null {
  const [version, reload] = useReload()
  const { value } = useQuery<BucketDetails>(withQuery('/api/bucket', { bucket }), version)
  if (value === undefined) return null
  const { config, hidden = [] } = value
  const toggle = (setting: 'versioning' | 'encryption', label: string, state: string, text: string): VNode | false =>
    !hidden.includes(setting) && (
      <Action label={label} run={() => change(`/api/bucket/${setting}`, { bucket, state })} onClose={reload}>
        <p>{text}</p>
      </Action>
    )
  return (
    <div class="below">
      <Panel title="Bucket settings" wide>
        <dl class="facts">
          {describeSettings(value).map(([name, text]) => (
            <div key={`${name} ${text}`}>
              <dt>{name}</dt>
              <dd>{showName(text)}</dd>
            </div>
          ))}
        </dl>
        {config.policy !== undefined && <pre tabIndex={0}>{config.policy}</pre>}
        <div class="toolbar">
          {config.versioning === 'Enabled'
            ? toggle(
                'versioning',
                'Suspend versioning',
                'suspended',
                'New objects get no version id. Existing versions stay.',
              )
            : toggle(
                'versioning',
                'Turn on versioning',
                'on',
                'Replaced and deleted objects stay as versions, and use space.',
              )}
          {config.encryption === undefined
            ? toggle(
                'encryption',
                'Turn on encryption',
                'on',
                'New objects are encrypted under the master key, and are lost without it.',
              )
            : toggle(
                'encryption',
                'Turn off encryption',
                'off',
                'New objects are not encrypted. Stored objects stay as they are.',
              )}
        </div>
      </Panel>
    </div>
  )
}
