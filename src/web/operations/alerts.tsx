/** The Alerts view: who hears of a failure, and which health codes are muted. */

import type { ComponentChildren, VNode } from 'preact'
import { showTime } from '../../cli/format.ts'
import { healthCodes } from '../../model/health-codes.ts'
import type { AlertList, AlertTargetEntry } from '../../sdk/alerts/types.ts'
import { Panel, Pending, StatusIcon, Table } from '../labels.tsx'
import { Action, Choice, Field } from '../manage/forms.tsx'
import { useRights } from '../session.ts'
import { Check, MoreOptions, RemoteCa } from './fields.tsx'
import { operate, Tasks, usePolled } from './tasks.tsx'

const pollMs = 5000
const tones = { ok: 'good', failing: 'bad', suspended: 'warn' } as const

function Add({ label, children }: { readonly label: string; readonly children: ComponentChildren }): VNode {
  return (
    <Action label={label} submit="Test and save" run={(values) => operate('/api/alert/add', values)}>
      <Field label="Name" name="name" required />
      {children}
      <MoreOptions>
        <RemoteCa hint="Empty: the public CAs." />
        <Check label="Replace a target that has this name" name="replace" flag="--replace" />
      </MoreOptions>
    </Action>
  )
}

function AddActions(): VNode {
  const url = <Field label="URL" name="url" required hint="It is stored encrypted, and not shown again." />
  return (
    <>
      <Add label="Add mail">
        <Field label="Recipients" name="mail" required hint="Separated by commas." />
        <Field label="Mail server" name="smtp" required hint="smtps://USER@HOST[:PORT], or smtp:// for STARTTLS." />
        <Field label="Password" name="password" type="password" autocomplete="new-password" />
        <Field label="Sender" name="from" hint="Empty: the user, or the first recipient." />
      </Add>
      <Add label="Add a URL">
        {url}
        <Choice
          label="Format"
          name="format"
          options={[
            ['json', 'JSON'],
            ['slack', 'Slack'],
            ['text', 'Plain text'],
          ]}
        />
      </Add>
      <Add label="Add a heartbeat">
        {url}
        <Field
          label="Interval"
          name="heartbeat"
          initial="1m"
          required
          hint="The calls stop while a finding is critical."
        />
      </Add>
    </>
  )
}

function TargetActions({ name }: Pick<AlertTargetEntry, 'name'>): VNode {
  return (
    <>
      <Action label="Test" title={`Test ${name}`} run={() => operate('/api/alert/test', { name })}>
        <p>Each server sends one test message.</p>
      </Action>{' '}
      <Action label="Remove" title={`Remove ${name}`} danger run={() => operate('/api/alert/remove', { name })}>
        <p>It receives no further alerts.</p>
      </Action>
    </>
  )
}

function Targets({ targets, mayChange }: Pick<AlertList, 'targets'> & { readonly mayChange: boolean }): VNode {
  if (targets.length === 0) return <p class="note">There is no target, so a failure sends no message.</p>
  const rows = targets.map(({ name, kind, destination, state, deliveredMs, error }) => ({
    key: name,
    cells: [
      name,
      kind,
      destination,
      <span key="state">
        <StatusIcon tone={tones[state]} /> {error === '' ? state : `${state}: ${error}`}
      </span>,
      deliveredMs === null ? 'never' : `${showTime(deliveredMs)} UTC`,
      mayChange && <TargetActions key="actions" name={name} />,
    ],
  }))
  return (
    <Table label="Alert targets" head={['Name', 'Kind', 'Destination', 'State', 'Last sent', 'Actions!']} rows={rows} />
  )
}

function Mutes({ mutes, mayChange }: Pick<AlertList, 'mutes'> & { readonly mayChange: boolean }): VNode {
  const rows = mutes.map(({ code, untilMs }) => ({
    key: code,
    cells: [
      code,
      `${showTime(untilMs)} UTC`,
      mayChange && (
        <Action key="end" label="Unmute" title={`Unmute ${code}`} run={() => operate('/api/alert/mute', { code })} />
      ),
    ],
  }))
  return (
    <Panel title="Mutes" wide>
      <Table label="Muted health codes" head={['Health code', 'Until', 'Actions!']} rows={rows} />
    </Panel>
  )
}

export function Alerts(): VNode {
  const { may, canChange } = useRights()
  const { value, error } = usePolled<AlertList>('/api/alerts', () => pollMs)
  const [mayManage, mayMute] = [canChange && may('ManageJobs'), canChange && may('Operate')]
  const codes = Object.keys(healthCodes).sort()
  return (
    <>
      <h1 tabIndex={-1}>Alerts</h1>
      <div class="toolbar together">
        {mayManage && <AddActions />}
        {mayMute && (
          <Action label="Mute a code" submit="Mute" run={(values) => operate('/api/alert/mute', values)}>
            <Choice label="Health code" name="code" options={codes.map((code) => [code, code])} />
            <Field label="Duration" name="for" initial="8h" required />
          </Action>
        )}
        {mayManage && value?.targets.some(({ state }) => state === 'suspended') === true && (
          <Action label="Resume" run={() => operate('/api/alert/resume', {})}>
            <p>This cluster was restored. Resume its alerts only if it replaces the original.</p>
          </Action>
        )}
      </div>
      <Pending value={value} error={error} />
      <Tasks view="alerts" />
      {value !== undefined && (
        <Panel title="Targets" wide>
          <Targets targets={value.targets} mayChange={mayManage} />
        </Panel>
      )}
      {value !== undefined && value.mutes.length > 0 && <Mutes mutes={value.mutes} mayChange={mayMute} />}
    </>
  )
}
