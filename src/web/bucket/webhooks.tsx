/** The webhooks that a bucket sends its events to, with their state, and the forms that add and remove one. */

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { showName, showSeconds, showTime } from '../../cli/format.ts'
import type { AddedWebhook, WebhookEntry } from '../../console/objects/protocol.ts'
import { type NotificationRule, webhookOf } from '../../model/replication/webhooks.ts'
import { Copyable } from '../access/copy.tsx'
import { change, postJson, useQuery, withQuery } from '../api.ts'
import { ErrorNote, Panel, Pending, StatusIcon, Table, type Tone } from '../labels.tsx'
import { Action, Choice, Entry, Field, type Step, useReload, type Values } from '../manage/forms.tsx'
import { counted } from '../objects/bulk.tsx'
import type { SettingProps } from './editor.tsx'

const refreshMs = 3000

const eventChoices = [
  ['all', 'Uploads and deletes'],
  ['created', 'Uploads'],
  ['removed', 'Deletes'],
] as const

const formatChoices = [
  ['s3', 'Amazon S3'],
  ['minio', 'MinIO'],
] as const

const eventWords: Readonly<Record<string, string>> = {
  's3:ObjectCreated:*': 'uploads',
  's3:ObjectRemoved:*': 'deletes',
  's3:LifecycleExpiration:*': 'expiries',
  's3:ObjectAccessed:*': 'reads (not reported)',
}

function describeRule({ events, minioEvents = [], prefix, suffix }: NotificationRule): string {
  const names = prefix || suffix ? ` of ${prefix ?? ''}*${suffix ?? ''}` : ''
  return showName([...events, ...minioEvents].map((event) => eventWords[event] ?? event).join(', ') + names)
}

/** An idle webhook has not shown that its address works, so it gets no check mark. */
function stateOf({ state, lagObjects, lagSeconds }: WebhookEntry): readonly [Tone, string] {
  const behind = lagObjects === 0 ? '' : `, ${counted(lagObjects, 'change')} waiting for ${showSeconds(lagSeconds)}`
  if (state === 'broken' || state === 'held') return ['bad', `failing${behind}`]
  if (state === 'waiting') return ['warn', `not running yet${behind}`]
  if (state === 'paused') return ['none', `paused${behind}`]
  return lagObjects === 0 ? ['none', 'nothing to send'] : ['busy', `sending${behind}`]
}

function problemsOf({ name, error, lastGap }: WebhookEntry, bucket: string): string[] {
  const gap = lastGap?.bucket === bucket && `events after ${showTime(lastGap.fromMs)} UTC may be missing`
  return [error, gap].flatMap((problem) => (problem ? showName(`${name}: ${problem}`) : []))
}

interface ChangeProps {
  readonly bucket: string
  readonly onClose: () => void
}

function AddWebhook({ bucket, onClose }: ChangeProps): VNode {
  const [ca, setCa] = useState('')
  const run = async (values: Values): Promise<Step> => {
    const { signingSecret } = await postJson<AddedWebhook>('/api/webhook/add', { ...values, bucket, ca })
    setCa('')
    const children = (
      <>
        <p>The webhook is added. The receiver can check each request with this secret. It is not shown again.</p>
        <dl class="secret">
          <Copyable name="Signing secret" what="the signing secret" text={signingSecret} />
        </dl>
      </>
    )
    return { children }
  }
  return (
    <Action label="Add a webhook" submit="Add" run={run} onClose={onClose}>
      <Field label="Name" name="name" hint="Letters, digits, “.”, “_” and “-”" required />
      <Field label="URL" name="url" hint="It gets a POST request with each event." required />
      <Choice label="Events" name="events" options={eventChoices} />
      <div class="pair">
        <Field label="Names start with" name="prefix" />
        <Field label="Names end with" name="suffix" />
      </div>
      <div class="pair">
        <Choice label="Format" name="format" options={formatChoices} />
        <Field label="Token" name="token" type="password" hint="Optional, for MinIO’s format" />
      </div>
      <Entry
        label="CA certificate"
        hint="Only if the receiver’s certificate comes from a private CA. Paste its text."
        rows={2}
        value={ca}
        onValue={setCa}
      />
    </Action>
  )
}

function RemoveWebhook({ bucket, webhook, onClose }: ChangeProps & { readonly webhook: WebhookEntry }): VNode {
  const { name, buckets } = webhook
  const others = buckets.filter((one) => one !== bucket)
  const run = (): Promise<void> => change('/api/webhook/remove', { bucket, name })
  return (
    <Action label="Remove" title={`Remove webhook ${showName(name)}`} danger run={run} onClose={onClose}>
      <p>
        Events of {bucket} that were not sent yet are dropped.{' '}
        {others.length === 0
          ? 'The webhook’s URL and signing secret are removed too.'
          : `The webhook stays for ${others.join(', ')}.`}
      </p>
    </Action>
  )
}

export function Webhooks({ details, mayEdit, reload }: SettingProps): VNode {
  const { name: bucket, config } = details
  const [version, refresh] = useReload()
  const { value, error } = useQuery<WebhookEntry[]>(withQuery('/api/webhooks', { bucket }), version)
  useEffect(() => {
    const timer = value === undefined ? undefined : setTimeout(refresh, refreshMs)
    return () => clearTimeout(timer)
  }, [value])
  const onClose = (): void => {
    refresh()
    reload()
  }
  const rows = (value ?? []).map((webhook) => {
    const [tone, state] = stateOf(webhook)
    const rules = (config.notifications ?? []).filter((rule) => webhookOf(rule) === webhook.name)
    const cells = [
      showName(webhook.name),
      showName(webhook.target) + (webhook.format === 'minio' ? ', in MinIO’s format' : ''),
      rules.map(describeRule).join('; '),
      <span key="state">
        <StatusIcon tone={tone} /> {state}
      </span>,
    ]
    const remove = <RemoveWebhook key="remove" {...{ bucket, webhook, onClose }} />
    return { key: webhook.name, cells: mayEdit ? [...cells, remove] : cells }
  })
  const head = ['Name', 'Sends to', 'Events', 'State', ...(mayEdit ? ['Actions!'] : [])]
  return (
    <Panel title="Webhooks" wide>
      <Pending value={value} error={error} />
      {value?.length === 0 && <p>None. A webhook tells another program about each upload or delete.</p>}
      {rows.length > 0 && <Table label="Webhooks" head={head} rows={rows} />}
      {value
        ?.flatMap((one) => problemsOf(one, bucket))
        .map((text) => (
          <ErrorNote key={text} error={text} />
        ))}
      {mayEdit && (
        <div class="pages">
          <AddWebhook {...{ bucket, onClose }} />
        </div>
      )}
    </Panel>
  )
}
