/** The settings of a bucket. It shows those that the user may read, with controls for those that the user may change. */

import type { VNode } from 'preact'
import { describeSettings, minioCompatibleEffects } from '../../cli/bucket-settings.ts'
import { showName } from '../../cli/format.ts'
import type { BucketDetails } from '../../sdk/api/bucket-types.ts'
import { change, useQuery, withQuery } from '../api.ts'
import { ErrorNote, Panel, Pending } from '../labels.tsx'
import { Action, useReload } from '../manage/forms.tsx'
import { Breadcrumbs } from '../objects/places.tsx'
import { type Question, useMay } from '../objects/rights.ts'
import { useRights } from '../session.ts'
import { Cors } from './cors.tsx'
import type { SettingProps } from './editor.tsx'
import { Lifecycle } from './lifecycle.tsx'
import { Lock } from './lock.tsx'
import { Policy } from './policy.tsx'
import { UndoPeriod } from './undo.tsx'
import { Webhooks } from './webhooks.tsx'

/** The S3 actions of each setting, after `Get` and `Put`. */
const actions = {
  versioning: 'BucketVersioning',
  encryption: 'EncryptionConfiguration',
  lifecycle: 'LifecycleConfiguration',
  policy: 'BucketPolicy',
  cors: 'BucketCORS',
  objectLock: 'BucketObjectLockConfiguration',
  minioCompatible: 'BucketOwnershipControls',
} as const

type Setting = keyof typeof actions

const panels = [
  ['lifecycle', Lifecycle],
  ['policy', Policy],
  ['cors', Cors],
  ['objectLock', Lock],
] as const

/** The facts of `describeSettings` that have no panel of their own, and the settings behind them. */
const general: Readonly<Record<string, string>> = {
  owner: 'owner',
  versioning: 'versioning',
  encryption: 'encryption',
  'idle uploads': 'lifecycle',
  'change feed': 'feed',
  'MinIO compatible': 'minioCompatible',
  notification: 'notifications',
}

const plainNames: Readonly<Record<string, string>> = {
  owner: 'Owner',
  versioning: 'Versioning',
  encryption: 'Encryption',
  'idle uploads': 'Unfinished uploads',
  'change feed': 'Log of changes',
  notification: 'Webhook',
}

/** The rights to read, or to change, each setting. */
export function settingQuestions(bucket: string, verb: 'Get' | 'Put' = 'Get'): Question[] {
  return Object.values(actions).map((action) => ({ action: verb + action, bucket }))
}

const togglePaths = {
  versioning: '/api/bucket/versioning',
  encryption: '/api/bucket/encryption',
  minioCompatible: '/api/bucket/minio-compatible',
} as const

interface GeneralProps extends Omit<SettingProps, 'mayEdit'> {
  readonly mayEdit: (setting: Setting) => boolean
}

function General({ details, mayEdit, reload }: GeneralProps): VNode {
  const { name: bucket, config, hidden = [] } = details
  const toggle = (setting: keyof typeof togglePaths, label: string, state: string, text: string): VNode | false =>
    mayEdit(setting) && (
      <Action label={label} run={() => change(togglePaths[setting], { bucket, state })} onClose={reload}>
        <p>{text}</p>
      </Action>
    )
  const minioState = config.minioCompatible ? 'off' : 'on'
  const elsewhere: readonly string[] = useRights().may('Monitor') ? [...hidden, 'notifications'] : hidden
  const facts = describeSettings(details).filter(
    ([name]) => name in general && !elsewhere.includes(general[name] ?? ''),
  )
  return (
    <Panel title="General" wide>
      <dl class="facts">
        {facts.map(([name, text]) => (
          <div key={`${name} ${text}`}>
            <dt>{plainNames[name] ?? name}</dt>
            <dd>{showName(text)}</dd>
          </div>
        ))}
      </dl>
      <div class="pages">
        {config.versioning === 'Enabled'
          ? config.objectLock === undefined &&
            toggle(
              'versioning',
              'Suspend versioning',
              'suspended',
              'New objects get no version id. Existing versions stay.',
            )
          : toggle(
              'versioning',
              'Turn on versioning',
              'on',
              'Replaced and deleted objects stay as versions, and use space. Versioning can later be suspended, but not removed.',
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
        {toggle(
          'minioCompatible',
          `Turn ${minioState} MinIO compatibility`,
          minioState,
          `It is only for programs that were written for MinIO. While it is on, ${minioCompatibleEffects}.`,
        )}
      </div>
    </Panel>
  )
}

export function BucketSettings({ bucket }: { readonly bucket: string }): VNode {
  const [version, reload] = useReload()
  const rights = useRights()
  const reads = settingQuestions(bucket)
  const toSubscribe = { action: 'PutBucketNotification', bucket }
  const { may, error: rightsError } = useMay([...reads, ...settingQuestions(bucket, 'Put'), toSubscribe])
  const isDenied = reads.every((question) => may(question) === false)
  const { value: details, error } = useQuery<BucketDetails>(
    reads.some(may) ? withQuery('/api/bucket', { bucket }) : undefined,
    version,
  )
  const isShown = (setting: Setting | 'notifications'): boolean => details?.hidden?.includes(setting) !== true
  const mayPut = (setting: Setting): boolean => may({ action: `Put${actions[setting]}`, bucket }) === true
  // Turning object lock on also turns on versioning.
  const mayEdit = (setting: Setting): boolean =>
    isShown(setting) &&
    mayPut(setting) &&
    (setting !== 'objectLock' || details?.config.versioning === 'Enabled' || mayPut('versioning'))
  return (
    <>
      <h1 tabIndex={-1}>Bucket settings</h1>
      <Breadcrumbs bucket={bucket} at="" page="settings" />
      {!isDenied && <Pending value={details} error={error ?? rightsError} />}
      {isDenied && <ErrorNote error="You may not read the settings of this bucket." />}
      <div class="panels settings">
        {details !== undefined && <General {...{ details, mayEdit, reload }} />}
        {details !== undefined && rights.may('Undo') && <UndoPeriod bucket={bucket} />}
        {details !== undefined && rights.may('Monitor') && (
          <Webhooks
            {...{ details, reload }}
            mayEdit={rights.may('ManageJobs') && isShown('notifications') && may(toSubscribe) === true}
          />
        )}
        {details !== undefined &&
          panels.map(
            ([setting, Part]) =>
              isShown(setting) && <Part key={setting} {...{ details, reload }} mayEdit={mayEdit(setting)} />,
          )}
      </div>
    </>
  )
}
