/** The My keys view, and the parts that it shares with the Access view. */

import type { ComponentChildren, VNode } from 'preact'
import { useContext } from 'preact/hooks'
import { showName, showTime } from '../../cli/format.ts'
import type { KeyEntry } from '../../sdk/api/access-types.ts'
import { createKey } from '../access/new-key.tsx'
import { change, useQuery } from '../api.ts'
import { Panel, Pending } from '../labels.tsx'
import { Check } from '../operations/fields.tsx'
import { SessionContext } from '../session.ts'
import { Action, Field, useReload } from './forms.tsx'

export function KeySummary({ entry }: { readonly entry: KeyEntry }): VNode {
  const { accessKeyId, label, createdMs, expiresMs, policy, disabled } = entry
  return (
    <>
      <code>{accessKeyId}</code> {label !== undefined && showName(label)}
      <br />
      <span class="note">
        created {showTime(createdMs)} UTC
        {expiresMs !== null && `, ${expiresMs > Date.now() ? 'expires' : 'expired'} ${showTime(expiresMs)} UTC`}
        {policy !== undefined && ', narrowed by a policy'}
        {disabled === true && ', disabled'}
      </span>
    </>
  )
}

interface RevokeProps {
  readonly path: string
  readonly accessKeyId: string
  readonly reload: () => void
  readonly children?: ComponentChildren
}

export function RevokeKey({ path, accessKeyId, reload, children }: RevokeProps): VNode {
  return (
    <Action
      label="Revoke"
      title={`Revoke ${accessKeyId}`}
      danger
      run={(values) => change(path, { ...values, accessKeyId })}
      onClose={reload}
    >
      <p>
        The key stops working within 5 seconds, also in console sessions and running transfers. So do the keys that its
        user made with it.
      </p>
      {children}
    </Action>
  )
}

function OwnKeyActions({ entry, reload }: { readonly entry: KeyEntry; readonly reload: () => void }): VNode {
  const { accessKeyId, policy, disabled = false } = entry
  const verb = disabled ? 'Enable' : 'Disable'
  return (
    <div class="actions">
      {policy !== undefined && (
        <Action label="Policy" title={`Policy of ${accessKeyId}`}>
          <pre class="output">{JSON.stringify(JSON.parse(policy), null, 2)}</pre>
        </Action>
      )}
      <Action
        label={verb}
        title={`${verb} ${accessKeyId}`}
        danger={!disabled}
        run={() => change('/api/own-key/state', { accessKeyId, disabled: !disabled })}
        onClose={reload}
      >
        <p>
          {disabled
            ? 'This key works again. The keys that were made with it stay disabled.'
            : 'The key stops working until it is enabled. So do the keys and console sessions that were made with it.'}
        </p>
      </Action>
      <RevokeKey path="/api/own-key/revoke" accessKeyId={accessKeyId} reload={reload}>
        <Check name="keepChildren" label="Keep the keys that were made with it; not for a stolen key" />
      </RevokeKey>
    </div>
  )
}

export function OwnKeys(): VNode {
  const [version, reload] = useReload()
  const { value, error } = useQuery<readonly KeyEntry[]>('/api/own-keys', version)
  const mustExpire = useContext(SessionContext).displayName !== undefined
  const hint = `For example 12h or 30d. ${mustExpire ? 'At most 90 days.' : 'Empty: with the key of this login.'}`
  return (
    <>
      <h1 tabIndex={-1}>My keys</h1>
      <Pending value={value} error={error} />
      {value !== undefined && (
        <div class="panels">
          <Panel title="Access keys" wide>
            <p class="note">A key gives S3 tools and the command line your rights, or fewer.</p>
            <ul class="items keys">
              {value.map((entry) => (
                <li key={entry.accessKeyId}>
                  <span>
                    <KeySummary entry={entry} />
                  </span>
                  <OwnKeyActions entry={entry} reload={reload} />
                </li>
              ))}
            </ul>
            <div class="pages">
              <Action
                label="Create key"
                submit="Create"
                run={(values) => createKey('/api/own-key/add', values)}
                onClose={reload}
              >
                <Field label="Label" name="label" hint="What the key is for." />
                <Field label="Key expires after" name="expires" initial="30d" hint={hint} required={mustExpire} />
                <label class="field">
                  Policy that narrows the key (optional)
                  <textarea name="document" rows={6} spellcheck={false} />
                </label>
              </Action>
            </div>
          </Panel>
        </div>
      )}
    </>
  )
}
