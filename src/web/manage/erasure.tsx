/** A bucket's erasure coding policy, its progress and its saving, and the scheme of new buckets. */

import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { erasureNotes, showAge, showCounted, showPuts } from '../../cli/erasure/text.ts'
import { showBytes, showName } from '../../cli/format.ts'
import type { ErasureStatus } from '../../sdk/api/erasure-types.ts'
import type { ChangedDefaults, ClusterDefaults } from '../../sdk/defaults/types.ts'
import { postJson, useQuery, withQuery } from '../api.ts'
import { Panel } from '../labels.tsx'
import { Action, Field, type Step, useReload, type Values } from './forms.tsx'

const refreshMs = 5000

const sentenceOf = (note: string): string => showName(`${note.charAt(0).toUpperCase()}${note.slice(1)}.`)

async function saveDefault(values: Values): Promise<Step | undefined> {
  const { erasure, warnings = [] } = await postJson<ChangedDefaults>('/api/defaults/erasure', values)
  if (erasure === null) return undefined
  return { children: [`new buckets get ${erasure}`, ...warnings].map((note) => <p key={note}>{sentenceOf(note)}</p>) }
}

export function DefaultErasure(): VNode | null {
  const [version, reload] = useReload()
  const { value } = useQuery<ClusterDefaults>('/api/defaults', version)
  if (value === undefined) return null
  const scheme = value.erasure ?? 'off'
  return (
    <Action label={`Erasure coding of new buckets: ${scheme}`} submit="Save" run={saveDefault} onClose={reload}>
      <p>
        Stripes take about half the space, but survive less than replicas. On three machines, 4+2 survives the loss of
        one, and replicas that of two. Existing buckets stay as they are.
      </p>
      <Field label="Scheme" name="scheme" initial={scheme} hint="K+M, such as 4+2, or off." required />
    </Action>
  )
}

/** Nothing for a bucket without a policy or a stripe, and in a cluster that has no erasure coding yet. */
export function BucketErasure({ bucket }: { readonly bucket: string }): VNode | null {
  const [version, reload] = useReload()
  const { value } = useQuery<ErasureStatus>(withQuery('/api/erasure', { bucket }), version)
  useEffect(() => {
    const timer = setTimeout(reload, refreshMs)
    return () => clearTimeout(timer)
  }, [value])
  const found = value?.buckets[0]
  if (found === undefined || (found.scheme === null && found.stripes === 0)) return null
  const facts = [
    ['Scheme', found.scheme ?? 'off'],
    ...(found.afterMs === null
      ? []
      : [
          ['Puts', showPuts(found)],
          ['Converts after', showAge(found.afterMs)],
        ]),
    ['Coded', showBytes(found.codedBytes)],
    ['Pending', showCounted(found, found.pendingBytes)],
    ['Disk space saved', showBytes(found.savedBytes)],
    ...(found.returningBytes > 0 ? [['Returning to replicas', showBytes(found.returningBytes)]] : []),
  ]
  return (
    <div class="below">
      <Panel title="Erasure coding" wide>
        <dl class="facts">
          {facts.map(([name, text]) => (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{text}</dd>
            </div>
          ))}
        </dl>
        {erasureNotes(found).map((note) => (
          <p key={note} class="note">
            {sentenceOf(note)}
          </p>
        ))}
      </Panel>
    </div>
  )
}
